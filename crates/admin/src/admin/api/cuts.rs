//! Cuts. Their operations are those of the service layer, which checks the user's right once more.

use std::time::Duration;

use ottla_client::cuts::{CutCreation, CutList, CutPage, CutRow, CutTopicRow};
use ottla_model::cut::DescribedCut;
use ottla_service::NewCut;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::operation::{NoFields, integer};
use super::{ApiCall, ApiResult};
use crate::limits::{CUT_PAGE_PARTITIONS, CUT_PAGE_TOPICS};

/// A new cut.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct CutRequest {
    /// The cut's name: letters, digits and `._:-`.
    pub name: String,
    /// Its topics. None: all.
    #[serde(default)]
    pub topics: Vec<String>,
    /// The milliseconds for which retention and key compaction leave these topics alone.
    #[serde(default, deserialize_with = "integer")]
    pub hold_ms: Option<u64>,
    /// An earlier cut, whose records the hold leaves out.
    pub hold_from: Option<String>,
    /// Whether an existing cut of this name is a success.
    #[serde(default)]
    pub if_not_exists: bool,
}

/// One cut.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CutName {
    /// The cut's name.
    pub cut: String,
}

/// A page of one cut.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CutQuery {
    /// The cut's name.
    pub cut: String,
    /// Only this topic or alias, under this name.
    pub topic: Option<String>,
    /// The `next` of the page before.
    #[serde(default)]
    pub after: String,
}

pub(super) async fn list_cuts(call: &ApiCall, _: NoFields) -> ApiResult<CutList> {
    let (service, caller) = call.caller()?;
    Ok(CutList { cuts: service.list_cuts(&caller).await?.iter().map(CutRow::from).collect() })
}

pub(super) async fn create_cut(call: &ApiCall, request: CutRequest) -> ApiResult<CutCreation> {
    let (service, caller) = call.caller()?;
    let CutRequest { name, topics, hold_ms, hold_from, if_not_exists } = request;
    let hold = hold_ms.map(Duration::from_millis);
    let new = NewCut { name, topics, hold, hold_from, may_exist: if_not_exists };
    let created = service.create_cut(&caller, &new).await?;
    Ok(CutCreation { cut: (&created.summary).into(), is_new: created.is_new })
}

pub(super) async fn get_cut(call: &ApiCall, query: CutQuery) -> ApiResult<CutPage> {
    let (service, caller) = call.caller()?;
    let DescribedCut { cut, present } = match &query.topic {
        Some(topic) => service.describe_cut_of(&caller, &query.cut, topic).await?,
        None => service.describe_cut(&caller, &query.cut).await?,
    };
    let mut page = CutPage { cut: (&cut.summary).into(), topics: Vec::new(), next: None };
    let mut partitions = 0;
    for topic in cut.topics.iter().filter(|topic| topic.name > query.after) {
        if partitions >= CUT_PAGE_PARTITIONS || page.topics.len() >= CUT_PAGE_TOPICS {
            page.next = page.topics.last().map(|last| last.name.clone());
            break;
        }
        partitions += topic.partitions.len();
        page.topics.push(CutTopicRow::new(topic, present.get(&topic.id).copied()));
    }
    Ok(page)
}

pub(super) async fn delete_cut(call: &ApiCall, query: CutName) -> ApiResult<NoFields> {
    let (service, caller) = call.caller()?;
    service.delete_cut(&caller, &query.cut).await?;
    Ok(NoFields {})
}
