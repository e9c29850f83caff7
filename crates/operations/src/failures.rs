//! The errors of operations as failures of a command.

use ottla_client::failure::{Failure, FailureKind};

use crate::objects::InspectError;
use crate::store_check::StoreCheckError;
use crate::upgrade::UpgradeError;
use crate::{AccessError, OperationError, RestoreError};

impl From<InspectError> for Failure {
    fn from(error: InspectError) -> Self {
        match error {
            InspectError::NotFound { .. } => Self::new(error).with_kind(FailureKind::NotFound),
            other => Self::of_error(&other),
        }
    }
}

/// Converts each of these errors with its chain of causes.
macro_rules! failure_from {
    ($($error:ty),+) => {$(
        impl From<$error> for Failure {
            fn from(error: $error) -> Self {
                Self::of_error(&error)
            }
        }
    )+};
}

failure_from!(AccessError, OperationError, RestoreError, StoreCheckError, UpgradeError);
