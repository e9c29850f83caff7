//! Quotas of client ids.

use anyhow::{Result, ensure};
use kafka_protocol::messages::AlterClientQuotasRequest;
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::protocol::StrBytes;

use crate::raw::RawClient;

/// Sets a quota of a client id, for example `producer_byte_rate`.
pub async fn set(bootstrap: &str, client_id: &str, quota: &str, value: f64) -> Result<()> {
    let text = |text: &str| StrBytes::from_string(text.to_owned());
    let entity = EntityData::default()
        .with_entity_type(text("client-id"))
        .with_entity_name(Some(text(client_id)));
    let change = OpData::default().with_key(text(quota)).with_value(value);
    let entry = EntryData::default().with_entity(vec![entity]).with_ops(vec![change]);
    let request = AlterClientQuotasRequest::default().with_entries(vec![entry]);
    let response = RawClient::connect(bootstrap).await?.call(1, &request).await?;
    ensure!(response.entries.iter().all(|entry| entry.error_code == 0), "{response:?}");
    Ok(())
}
