//! Records that the broker writes itself. On its own behalf it is no user, and has no ACL, no quota and no scope.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use ottla_model::{Offset, Principal};

use super::{AddressedBatch, BatchWrite, Caller, Service, ServiceError, ServiceErrorKind as Kind};
use crate::limits::REQUEST_WAIT_MAX;
use crate::security::BrokerSecurity;

impl Service {
    pub(super) fn without_acls(&self) -> Self {
        let security = BrokerSecurity { authorizer: None, ..self.security().clone() };
        Self { security: Arc::new(security), ..self.clone() }
    }

    pub(super) fn own_caller(&self, client_id: &str) -> Caller {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let caller = self.local_caller(Principal::anonymous(), address, client_id);
        Caller { is_metered_by_service: false, ..caller }
    }

    /// Stores one batch, whatever the topic's `max.message.bytes`, and returns its offset.
    pub(super) async fn produce_own(
        &self,
        caller: &Caller,
        batch: AddressedBatch<'_>,
    ) -> Result<Offset, ServiceError> {
        let write =
            BatchWrite { batches: vec![batch], transactional_id: None, timeout: REQUEST_WAIT_MAX };
        let mut channel = self.open_channel(caller);
        channel.is_own = true;
        let produce =
            self.write_batches(caller, &channel, write).await.map_err(|_| Kind::NotStored)?;
        let outcomes = produce.outcomes().await;
        let (_, outcome) = outcomes.into_iter().flatten().next().expect("a batch has an outcome");
        outcome.map(|stored| stored.base_offset).map_err(|rejection| rejection.error)
    }
}
