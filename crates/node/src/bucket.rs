//! The claim of the object store for this cluster, before clients are served.

use ottla_control_api::{CallError, ControlPlane, Query, QueryResult, retry};
use ottla_env::Random;
use ottla_model::ClusterId;
use ottla_object_io::{Store, StoreErrorKind, claim_bucket, keys};

use crate::start_error::NodeStartError;
use crate::unfinished_copy::UnfinishedCopy;

/// Claims the store for the cluster, or checks that it is the cluster's.
///
/// # Errors
/// When the store belongs to another cluster, or is new although the cluster has records. Those are
/// in another store then, and every fetch of them would fail here. Also when another cluster is being
/// copied into it.
pub async fn claim(
    (store, url): (&dyn Store, &str),
    control: &dyn ControlPlane,
    cluster: ClusterId,
    random: &Random,
) -> Result<(), NodeStartError> {
    if !has_marker(store).await? {
        refuse_unfinished((store, url)).await?;
        let partitions = partitions_with_records(control, random).await?;
        if partitions > 0 {
            return Err(NodeStartError::WrongStore { url: url.to_owned(), cluster, partitions });
        }
    }
    let claimed = claim_bucket(store, cluster, random).await;
    claimed.map_err(|source| NodeStartError::Claim { url: url.to_owned(), source })
}

/// Refuses the store of a new cluster whose objects are not all there.
async fn refuse_unfinished((store, url): (&dyn Store, &str)) -> Result<(), NodeStartError> {
    if let Some(UnfinishedCopy { of, at, .. }) = UnfinishedCopy::read(store).await? {
        return Err(NodeStartError::UnfinishedCopy { url: url.to_owned(), of, at });
    }
    Ok(())
}

async fn partitions_with_records(
    control: &dyn ControlPlane,
    random: &Random,
) -> Result<u64, NodeStartError> {
    let query = || async {
        match control.query(Query::PartitionsWithRecords).await? {
            QueryResult::PartitionsWithRecords(partitions) => Ok(partitions),
            other => Err(CallError::unexpected(&other)),
        }
    };
    Ok(retry(random, None, query).await?)
}

async fn has_marker(store: &dyn Store) -> Result<bool, NodeStartError> {
    match store.get(keys::MARKER).await {
        Ok(_) => Ok(true),
        Err(error) if error.kind() == StoreErrorKind::NotFound => Ok(false),
        Err(error) => Err(NodeStartError::ReadMarker(error)),
    }
}

#[cfg(test)]
mod tests {
    use ottla_model::TimestampMs;

    use super::*;

    #[tokio::test]
    async fn no_server_begins_in_an_unfinished_copy() {
        let store = ottla_object_io::memory();
        refuse_unfinished((&*store, "s3://copy")).await.unwrap();
        let (cluster, of) = (ClusterId(2), ClusterId(1));
        UnfinishedCopy { cluster, of, at: TimestampMs(5) }.write(&*store).await.unwrap();
        let refused = refuse_unfinished((&*store, "s3://copy")).await.unwrap_err().to_string();
        for part in ["s3://copy", &of.to_string(), "--at 1970-01-01T00:00:00.005Z"] {
            assert!(refused.contains(part), "{refused}");
        }
    }
}
