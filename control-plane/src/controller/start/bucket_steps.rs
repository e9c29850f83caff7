//! The steps of a start that concern the bucket: the comparison, an accepted loss, the claim and the archive.

use ottla_control_api::{CallError, TypedCalls as _, commands};
use ottla_env::compiled_once;
use ottla_format::vote::VoteRecord;
use ottla_model::AppliedIndex;
use ottla_object_io::StoreError;

use super::open_files::OpenedFiles;
use super::start_stop::{Controller, OpenedController};
use crate::archive::bucket_log::BucketLog;
use crate::controller::archive_control::ArchiveOptions;
use crate::controller::bucket_control::BucketOptions;
use crate::controller::error::StartError;
use crate::controller::ownership::own_history::OwnHistory;
use crate::limits::TERMS_AFTER_LOSS;
use crate::raft_log::LogIdentity;

impl OpenedController {
    /// The history in these files.
    pub fn history(&self) -> OwnHistory {
        let OpenedFiles { log, state, last_claim, .. } = &self.files;
        OwnHistory { log: log.clone(), state: state.clone(), last_claim: last_claim.clone() }
    }

    /// Has the only voter commit its entries by writing them to a bucket, whose log ends with the state in these files.
    /// It then needs neither a claim nor an archive of its own.
    pub fn log_to(&mut self, log: BucketLog) {
        self.bucket_log = Some(log);
    }

    /// The losses that the state in these files has accepted.
    pub fn accepted_losses(&self) -> u32 {
        self.files.state.accepted_losses()
    }

    /// Notes an entry that the cluster is known to have had. A controller whose log ends before it is an older copy, or
    /// was away. It can follow, and cannot lead: it would write other entries in the place of those that are missing,
    /// and each start of such a cluster would add some, until nobody can tell that any are missing. So the only voter
    /// does not start, and none of several votes for such a controller.
    pub fn set_height(&mut self, height: AppliedIndex) {
        self.height = height;
    }

    /// Puts this controller's term above all terms of the time that is given up. A controller that still has files of
    /// that time can then never lead those that continue without it.
    ///
    /// # Errors
    /// Those of the disk.
    #[compiled_once]
    pub async fn begin_after_loss(&self) -> Result<(), StartError> {
        let OpenedFiles { log, identity, .. } = &self.files;
        let term = log.vote().map_or(0, |vote| vote.term) + TERMS_AFTER_LOSS;
        let LogIdentity { cluster, node } = *identity;
        let vote = VoteRecord { cluster, node, term, candidate: node, committed: false };
        log.save_vote(vote).await.map_err(|error| StartError::Raft(error.to_string()))
    }
}

impl Controller {
    /// The present history. Its last claim is that of the start, which a bucket that was read then has.
    pub fn history(&self) -> OwnHistory {
        let last_claim = self.tasks.bucket.claim_at_open.clone();
        OwnHistory { log: self.log.clone(), state: self.state(), last_claim }
    }

    /// Has this controller claim a bucket whenever it leads, and acknowledge and delete only under that claim's lease.
    /// To be called after an accepted loss, and before the controller serves anybody.
    pub fn own_bucket(&self, bucket: BucketOptions) {
        self.tasks.bucket.options.send_replace(Some(bucket));
    }

    /// Waits until this controller has claimed that bucket. `false`: it does not lead. A history that does not own
    /// the bucket ends the controller, so callers watch [`Self::failed`] meanwhile.
    ///
    /// # Errors
    /// When the store keeps failing.
    pub async fn until_owner(&self) -> Result<bool, StoreError> {
        let Ok(term) = self.control.term() else { return Ok(false) };
        term.gate.until_claimed().await
    }

    /// Has this controller write an archive from now on, whenever it leads. Not before an older copy of its
    /// files is refused or accepted: the archive would be that of another history.
    pub fn archive_to(&self, archive: ArchiveOptions) {
        self.tasks.archive.begin(archive);
    }

    /// Keeps this state although it is an older copy; whatever the cluster did after the copy is lost for
    /// good. To be called before the first broker registers; may be repeated.
    ///
    /// # Errors
    /// When the outcome is unknown.
    pub async fn accept_loss(&self) -> Result<(), CallError> {
        self.control.apply(commands::accept_loss()).await.map(drop)
    }
}
