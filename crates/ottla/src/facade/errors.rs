//! Converts typed errors to `anyhow` errors.
//!
//! `anyhow::Error::downcast_ref` does not look into an enum. So each conversion unwraps the cause,
//! and the message of its variant becomes the context. A caller finds a `StoreError`, for example,
//! with `downcast_ref` and in `chain`.

use anyhow::Error;
use ottla_node::{NodeStartError, OptionsError, StaleCopyError, UnfinishedCopyError};
use ottla_operations::RestoreError;

pub fn of_options(error: OptionsError) -> Error {
    let context = error.to_string();
    match error {
        OptionsError::DataDir(cause) => Error::new(cause).context(context),
        OptionsError::StoreUrl(cause) => Error::new(cause).context(context),
        OptionsError::Invalid(_) => Error::msg(context),
    }
}

pub fn of_start(error: NodeStartError) -> Error {
    let context = error.to_string();
    match error {
        NodeStartError::AdminListen { source, .. }
        | NodeStartError::MonitoringListen { source, .. }
        | NodeStartError::HttpListen { source, .. }
        | NodeStartError::RpcListen { source, .. } => Error::new(source).context(context),
        NodeStartError::ReadMarker(cause) | NodeStartError::FenceProbe { source: cause, .. } => {
            Error::new(cause).context(context)
        }
        NodeStartError::Claim { source, .. } => Error::new(source).context(context),
        NodeStartError::Ownership { source, .. } => Error::new(source).context(context),
        NodeStartError::Task(cause) => Error::new(cause).context(context),
        NodeStartError::Ended(cause) => Error::new(cause),
        NodeStartError::OpenStore(cause) => Error::new(cause),
        NodeStartError::Control(cause) => Error::new(cause),
        NodeStartError::RestoreNote(cause) => of_note(cause),
        NodeStartError::StaleCopy(cause) => of_stale_copy(cause),
        NodeStartError::StoreProof(cause) => Error::new(cause),
        NodeStartError::KafkaListen(_)
        | NodeStartError::Security(_)
        | NodeStartError::DataDirectory(_)
        | NodeStartError::Controller(_)
        | NodeStartError::Migration { .. }
        | NodeStartError::CatchUp(_)
        | NodeStartError::NodeIdInUse { .. }
        | NodeStartError::WrongStore { .. }
        | NodeStartError::Unfenced { .. }
        | NodeStartError::StateExpires { .. }
        | NodeStartError::BucketReplaced { .. }
        | NodeStartError::UnfinishedCopy { .. }
        | NodeStartError::Broker(_) => Error::msg(context),
    }
}

pub fn of_stale_copy(error: StaleCopyError) -> Error {
    let context = error.to_string();
    match error {
        StaleCopyError::Read(cause) | StaleCopyError::Write(cause) => {
            Error::new(cause).context(context)
        }
        StaleCopyError::AcceptLoss(_) | StaleCopyError::Refused(_) => Error::msg(context),
    }
}

pub fn of_restore(error: RestoreError) -> Error {
    let context = error.to_string();
    match error {
        RestoreError::Store(_, cause) | RestoreError::LateObject(_, cause) => {
            Error::new(cause).context(context)
        }
        RestoreError::BackupUnreadable(cause) => Error::new(cause).context(context),
        RestoreError::Directory(cause) => Error::new(cause),
        RestoreError::Marker(cause) => Error::new(cause),
        RestoreError::Archive(cause) => Error::new(cause),
        RestoreError::Task(cause) => Error::new(cause),
        RestoreError::RestoreNote(cause) => of_note(cause),
        RestoreError::NoCluster(_)
        | RestoreError::NoArchive(_)
        | RestoreError::DamagedArchive(_)
        | RestoreError::StillRunning(_)
        | RestoreError::CopyInProgress(_)
        | RestoreError::Incomplete(_)
        | RestoreError::TooOld { .. }
        | RestoreError::DamagedState { .. }
        | RestoreError::MissingObjects { .. }
        | RestoreError::StoreInUse(..)
        | RestoreError::OtherCopy { .. }
        | RestoreError::BackupInOwnStore
        | RestoreError::BackupOvertaken => Error::msg(context),
    }
}

fn of_note(error: UnfinishedCopyError) -> Error {
    match error {
        UnfinishedCopyError::Store(cause) => Error::new(cause),
        UnfinishedCopyError::Damaged | UnfinishedCopyError::Conflict => {
            Error::msg(error.to_string())
        }
    }
}
