//! The errors after which a request is repeated.

use std::time::Duration;

use ottla_groups::GroupError;

use crate::service::ServiceErrorKind as Kind;

/// The pause before a repetition.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Whether the same request can succeed later.
pub fn is_transient(kind: Kind) -> bool {
    matches!(
        kind,
        Kind::TimedOut
            | Kind::WrongBroker
            | Kind::NotStored
            | Kind::NoProducerId
            | Kind::Storage
            | Kind::TransactionUnavailable
            | Kind::UnstableOffset
            | Kind::ShareSessionLimit
            | Kind::Group(
                GroupError::NotCoordinator | GroupError::NotAvailable | GroupError::Loading
            )
    )
}
