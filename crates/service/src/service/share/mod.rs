//! Share groups (KIP-932). Only heartbeats need the group's coordinator; any broker serves the rest.
//!
//! | Module | Task |
//! | --- | --- |
//! | `request` | the rights and the session of a fetch or an acknowledgement |
//! | `workers` | the same for workers without a connection |
//! | `exchange` | acknowledges and acquires records, and waits for them |
//! | `offers` | chooses and reads the records to acquire |
//! | `sizing` | shortens them to a worker's response |
//! | `offsets` | start offsets |
//! | `letters`, `letter_turns`, `letter_batch` | the writes of dead letters, the turns of namespaces, and their content |

mod exchange;
mod letter_batch;
mod letter_turns;
mod letters;
mod offers;
mod offsets;
mod request;
mod sizing;
mod workers;

use std::time::Duration;

use ottla_control_api::AuthorSource;
use ottla_env::compiled_once;
use ottla_format::feature_level::SHARE_GROUPS_FROM;
use ottla_format::limits::{GROUP_ID_BYTES_MAX, SHARE_MEMBER_BYTES_MAX};
use ottla_groups::{ConsumerHeartbeat, ConsumerProgress, GroupError};
use ottla_model::{ClientName, GroupId};

use super::{AclOperation, Caller, Service, ServiceError, ServiceErrorKind as Kind};
use crate::configs::topic::has_level;

pub use exchange::ShareReply;
pub use offsets::ShareTopicProgress;
pub use request::{ShareFetchOptions, ShareRequest};
pub use sizing::{OfferSizer, WorkerOffer};
pub use workers::{WorkerDelivery, WorkerLocks};

const fn invalid(message: &'static str) -> ServiceError {
    ServiceError::fixed(Kind::InvalidRequest, message)
}

fn check_member_id(id: &str) -> Result<(), ServiceError> {
    match id.len() {
        1..=SHARE_MEMBER_BYTES_MAX => Ok(()),
        _ => Err(invalid("The member id must have 1 to 36 bytes.")),
    }
}

impl Service {
    /// The background work of share groups, and that of deleted namespaces. Never returns.
    pub(crate) async fn run_share_groups(self, author: AuthorSource) {
        tokio::join!(
            self.share.run(author),
            Box::pin(self.write_dead_letters()),
            self.follow_namespace_deletions()
        );
    }

    /// Checks a right on a share group, its id, and the cluster's feature level.
    async fn share_group(
        &self,
        caller: &Caller,
        operation: AclOperation,
        name: ClientName,
    ) -> Result<GroupId, ServiceError> {
        let id = self.resolver(caller).group(operation, name).map_err(Kind::Group)?;
        if id.as_str().len() > GROUP_ID_BYTES_MAX {
            return Err(Kind::Group(GroupError::InvalidGroupId).into());
        }
        match has_level(&self.context, SHARE_GROUPS_FROM).await {
            Ok(true) => Ok(id),
            Ok(false) => Err(ServiceError::fixed(
                Kind::Unsupported,
                "share groups need a higher feature level: run `ottla cluster upgrade finalize`",
            )),
            Err(_) => Err(Kind::Group(GroupError::NotAvailable).into()),
        }
    }

    /// Joins or leaves a share group, or renews the session in it. Returns the member's progress when it is stored, and
    /// the interval of its heartbeats.
    #[compiled_once]
    pub async fn share_heartbeat(
        &self,
        caller: &Caller,
        name: ClientName,
        heartbeat: ConsumerHeartbeat,
    ) -> Result<(ConsumerProgress, Duration), ServiceError> {
        let group = self.share_group(caller, AclOperation::Read, name.clone()).await?;
        check_member_id(&heartbeat.member.member_id)?;
        let (resolver, groups) = (self.resolver(caller), &self.context.groups);
        heartbeat
            .topics
            .iter()
            .flatten()
            .try_for_each(|name| resolver.authorize(AclOperation::Describe, name))?;
        match heartbeat.member.epoch {
            _ if group.as_str().is_empty() => return Err(invalid("The group id is empty.")),
            _ if heartbeat.rack.as_deref() == Some("") => {
                return Err(invalid("The rack is empty."));
            }
            0 if heartbeat.topics.iter().flatten().next().is_none() => {
                return Err(invalid("A member must join with a topic."));
            }
            ..=-2 => return Err(invalid("The member epoch is below -1.")),
            _ => {}
        }
        let heartbeat = ConsumerHeartbeat { viewer: resolver.access.viewer(), ..heartbeat };
        let paid = self.groups(caller).paid_coordinator();
        let progress =
            paid.share_heartbeat(&group, heartbeat).await.map_err(|error| match error {
                GroupError::GroupNotFound => ServiceError::new(
                    Kind::Group(error),
                    format!("Group {name} is not a share group."),
                ),
                _ => ServiceError::new(Kind::Group(error), error.to_string()),
            })?;
        Ok((progress, groups.configs().of_shared(&group).heartbeat_interval))
    }
}
