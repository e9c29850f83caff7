//! Ways to break the protocol. Each is a plausible mistake, or one that was made.

/// A defect, put in for a test. None of this is in the product. A defect lives in the simulated
/// parts, or changes the inputs and outputs of the real ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Defect {
    /// Producers get the acknowledgement when the upload is verified.
    AckBeforeCommit,
    /// The commit is handed over when the upload begins.
    CommitBeforeUpload,
    /// An upload that stored half of the object counts as verified.
    TruncatedUploadAccepted,
    /// An upload that was given up is forgotten without a command to the control plane.
    AbandonNotReplicated,
    /// A commit without a reply counts as abandoned.
    UnknownCommitAbandoned,
    /// The broker records a producer's sequence before the batch is stored. The retry then counts
    /// as a duplicate.
    SequenceBeforeWrite,
    /// An object is deleted when its commit has no reply.
    DeletedOnUnknown,
    /// All attempts of an object write the same key.
    SharedKey,
    /// The successors of an abandoned object's batches are committed with later objects.
    SuccessorsStay,
    /// The failures of one broker epoch are forgotten in the next one of the same process.
    FailuresForgotten,
    /// The state machine decides objects in the order of their arrival.
    CommitsOutOfOrder,
    /// The state machine forgets outcomes before the writer's frontier passes them.
    OutcomesForgotten,
    /// The state machine decides a repeated commit once more.
    CommitAppliedTwice,
    /// Batches go to the topic that has the name now, not to the one that they were sent to.
    TopicByName,
    /// The state machine does not check whether the author's broker epoch is over.
    FenceUnchecked,
    /// The state machine lets a new producer begin with any sequence.
    NewProducersUnknown,
    /// A duplicate is answered with the default offset.
    DuplicateWithoutOffset,
    /// The sweep deletes every listed object that is not committed.
    SweepOnListingAlone,
    /// The sweep judges attempts by their object's sequence.
    SweepBySequence,
    /// The sweep does not wait until cached references have expired.
    SweepWithoutDelay,
}

impl Defect {
    /// All of them.
    pub const ALL: [Self; 20] = [
        Self::AckBeforeCommit,
        Self::CommitBeforeUpload,
        Self::TruncatedUploadAccepted,
        Self::AbandonNotReplicated,
        Self::UnknownCommitAbandoned,
        Self::SequenceBeforeWrite,
        Self::DeletedOnUnknown,
        Self::SharedKey,
        Self::SuccessorsStay,
        Self::FailuresForgotten,
        Self::CommitsOutOfOrder,
        Self::OutcomesForgotten,
        Self::CommitAppliedTwice,
        Self::TopicByName,
        Self::FenceUnchecked,
        Self::NewProducersUnknown,
        Self::DuplicateWithoutOffset,
        Self::SweepOnListingAlone,
        Self::SweepBySequence,
        Self::SweepWithoutDelay,
    ];

    /// Whether it changes the state machine. Its own invariants are not checked then.
    pub(crate) fn is_in_the_state_machine(self) -> bool {
        matches!(
            self,
            Self::CommitsOutOfOrder
                | Self::OutcomesForgotten
                | Self::CommitAppliedTwice
                | Self::FenceUnchecked
        )
    }
}
