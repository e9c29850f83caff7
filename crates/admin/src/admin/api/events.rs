//! The switch of `__ottla_events`. It is a config of all brokers, so the service layer checks the rights and audits it.

use ottla_control_api::ClusterTopic;
use ottla_service::{ConfigEdit, ConfigResource, EditKind, OtherConfigs, ResourceKind};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::operation::NoFields;
use super::{ApiCall, ApiResult, only};

const ALL_BROKERS: ConfigResource<'static> =
    ConfigResource { kind: ResourceKind::BROKER, name: "" };

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct EventsSetting {
    /// Whether the cluster writes its changes to `__ottla_events`.
    enabled: bool,
}

pub(super) async fn get_events(call: &ApiCall, _: NoFields) -> ApiResult<EventsSetting> {
    let (service, caller) = call.caller()?;
    let configs = service.read_configs(&caller, vec![ALL_BROKERS]).await.describe(ALL_BROKERS)?;
    let switch = configs.iter().find(|config| config.name == ClusterTopic::EVENTS_ENABLE);
    Ok(EventsSetting { enabled: switch.is_some_and(|config| config.value == "true") })
}

pub(super) async fn switch_events(
    call: &ApiCall,
    setting: EventsSetting,
) -> ApiResult<EventsSetting> {
    let (service, caller) = call.caller()?;
    let edit = ConfigEdit {
        name: ClusterTopic::EVENTS_ENABLE,
        kind: if setting.enabled { EditKind::SET } else { EditKind::DELETE },
        value: setting.enabled.then_some("true"),
    };
    let changes = vec![(ALL_BROKERS, vec![edit])];
    only(service.alter_configs(&caller, changes, OtherConfigs::Kept, false).await)?;
    Ok(setting)
}
