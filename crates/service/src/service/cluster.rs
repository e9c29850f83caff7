//! Operations on the cluster itself: its quorum, its brokers and its features.

use ottla_control_api::{BrokerInfo, BrokerSessions as _, CallError, QuorumStatus};
use ottla_env::compiled_once;
use ottla_model::{AclResource, BrokerId, FeatureLevel, ResourceType};
use tokio::time::Instant;

use super::{AclOperation, Caller, Service};
use crate::late_requests::deadlines::retry;
use crate::limits;
use crate::routing::placement::balanced::is_virtual;
use crate::service_error::{ServiceError, ServiceErrorKind as Kind};

impl Service {
    /// The controllers and their log. The outer error is a denial.
    pub async fn describe_quorum(
        &self,
        caller: &Caller,
    ) -> Result<Result<QuorumStatus, CallError>, Kind> {
        self.access(caller).cluster(AclOperation::Describe)?;
        let (context, deadline) = (&self.context, Instant::now() + limits::CHANGE_WAIT_MAX);
        Ok(retry(&context.random, deadline, || context.control.quorum()).await)
    }

    /// Ends the registration of a broker, or forgets an absent one.
    #[compiled_once]
    pub async fn unregister_broker(
        &self,
        caller: &Caller,
        id: BrokerId,
    ) -> Result<(), ServiceError> {
        let (context, access) = (&self.context, self.access(caller));
        access.cluster(AclOperation::Alter).map_err(ServiceError::explained)?;
        let find = |brokers: &[BrokerInfo]| {
            brokers.iter().map(|one| one.author).find(|author| author.broker == id)
        };
        let registered = find(&context.view.brokers());
        let Some(author) = registered.or_else(|| find(&context.view.absent_brokers())) else {
            let message = format!("Broker ID {id} is not currently registered");
            return Err(ServiceError::new(Kind::UnknownBroker, message));
        };
        let entry =
            access.audit("UnregisterBroker", ResourceType::Cluster, AclResource::CLUSTER_NAME);
        let entry = entry.with("broker", id);
        let deadline = Instant::now() + limits::CHANGE_WAIT_MAX;
        let control = self.control_for(caller);
        let done = match registered {
            Some(_) => retry(&context.random, deadline, || control.fence_broker(author)).await,
            None => retry(&context.random, deadline, || control.forget_broker(author)).await,
        };
        entry.finish(&done);
        done.map_err(ServiceError::from)
    }

    /// Checks, for a caller that may change the cluster, that no member of the quorum has this id.
    pub async fn check_controller_has_left(
        &self,
        caller: &Caller,
        id: BrokerId,
    ) -> Result<(), ServiceError> {
        self.access(caller).cluster(AclOperation::Alter).map_err(ServiceError::explained)?;
        let context = &self.context;
        let deadline = Instant::now() + limits::CHANGE_WAIT_MAX;
        let quorum = retry(&context.random, deadline, || context.control.quorum()).await?;
        if quorum.members.iter().any(|member| member.node == Some(id)) {
            let message = format!(
                "controller {id} is a member of the quorum: remove it with `ottla quorum remove`, which leaves nothing to unregister"
            );
            return Err(ServiceError::new(Kind::InvalidRequest, message));
        }
        Ok(())
    }

    /// Whether a client that expects this cluster and this broker has stale metadata.
    ///
    /// Any broker serves any partition, and an address may lead to several. So every id that Metadata can show passes,
    /// also a spare or virtual one. A client that has started again is therefore never refused for the same id.
    pub fn is_misdirected(&self, caller: &Caller, cluster: &str, broker: BrokerId) -> bool {
        let has_it =
            |brokers: &[BrokerInfo]| brokers.iter().any(|known| known.author.broker == broker);
        let is_known = broker == self.options().node_id
            || is_virtual(broker)
            || has_it(&self.context.view.brokers())
            || has_it(self.placement(&caller.listener).brokers());
        !is_known || self.cluster_id_for(caller).to_string() != cluster
    }

    /// Confirms levels of features. They follow from the cluster's feature level, so `check` accepts only the present
    /// level of each.
    pub fn update_features(
        &self,
        caller: &Caller,
        levels: &[(&str, i16)],
        validate_only: bool,
        check: impl Fn(&str, i16, FeatureLevel) -> Result<(), ServiceError>,
    ) -> Result<(), ServiceError> {
        let (access, of_cluster) = (self.access(caller), self.context.cluster.feature_level());
        access.cluster(AclOperation::Alter).map_err(ServiceError::explained)?;
        let checked = levels.iter().try_for_each(|(name, level)| check(name, *level, of_cluster));
        if !validate_only {
            let levels = levels.iter().map(|(name, level)| (*name, Some(level.to_string())));
            access
                .audit("UpdateFeatures", ResourceType::Cluster, AclResource::CLUSTER_NAME)
                .with_configs("features", levels)
                .finish(&checked);
        }
        checked
    }
}
