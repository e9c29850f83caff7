//! The traits of every type. A trait stands for its supertraits too: `Ord` for `Eq`, and `Copy` for `Clone`.

use std::fmt::{Debug, Display};
use std::hash::Hash;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::str::FromStr;

use ottla::{
    AppendReceipt, BackupReport, BrokerReport, ClusterOptions, ClusterReport, Codec, Consumer,
    ControllerReport, CopyProgress, Cut, CutOptions, Error, ErrorKind, Fault, Node, NodeEnd,
    NodeEnvironment, NodeOptions, OldCluster, OldState, Options, OrderedSource, Ottla,
    PartitionRange, Position, Producer, ProducerOptions, ReadOptions, Reader, Recommitted, Record,
    RestoreReport, RestoredDirectory, ShareConsumer, SourcePosition, SourceRecord, SourceSummary,
    Split, SplitReader, StaleCopyCheck, Start, StepEndpoint, StepEvent, StepFactory, StepInput,
    StepInputConfig, StepOutput, StepOutputConfig, StepReader, StepReceipt, StepWarning,
    StoredRecord, Topic, Verdict, WriteSettings, blocking,
};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The auto traits of a handle.
trait Shared: Send + Sync + Unpin {}
impl<T: Send + Sync + Unpin> Shared for T {}

/// All auto traits.
trait Plain: Shared + UnwindSafe + RefUnwindSafe {}
impl<T: Shared + UnwindSafe + RefUnwindSafe> Plain for T {}

/// Compiles when each type has these traits.
macro_rules! implements {
    ($($type:ty: $($bound:path),+;)+) => {
        $(const _: () = {
            const fn check<T: $($bound +)+ 'static>() {}
            check::<$type>();
        };)+
    };
}

implements! {
    AppendReceipt: Plain, Clone, Debug, Eq;
    BackupReport: Plain, Copy, Debug, Eq;
    BrokerReport: Plain, Clone, Debug, DeserializeOwned, Eq, Serialize;
    ClusterOptions: Plain, Clone, Debug;
    ClusterReport: Plain, Clone, Debug, DeserializeOwned, Eq, Serialize;
    Codec: Plain, Copy, Debug, Default, Eq;
    Consumer: Shared;
    ControllerReport: Plain, Clone, Debug, DeserializeOwned, Eq, Serialize;
    CopyProgress: Plain, Copy, Debug, Default, Eq;
    Cut: Plain, Clone, Debug, Eq;
    CutOptions: Plain, Clone, Debug, Default;
    Error: Plain, Clone, std::error::Error;
    ErrorKind: Plain, Copy, Debug, Eq;
    Fault: Plain, Clone, Debug;
    Node: Shared;
    NodeEnd: Plain, Clone, Eq, std::error::Error;
    NodeEnvironment: Send, Unpin, Debug, Default;
    NodeOptions: Shared, Clone, Debug;
    OldCluster: Shared, Debug;
    OldState: Plain, Debug;
    Options: Plain, Clone, Debug, Default;
    OrderedSource: Shared;
    Ottla: Shared, Clone, Debug;
    PartitionRange: Plain, Copy, Debug, Eq;
    Position: Plain, Clone, Debug, Ord;
    Producer: Shared;
    ProducerOptions: Plain, Clone, Debug, Default;
    ReadOptions: Plain, Copy, Debug, Default, From<Start>;
    Reader: Shared;
    Recommitted: Plain, Debug, Default;
    Record: Plain, Clone, Debug, Default, Eq;
    RestoreReport: Plain, Debug;
    RestoredDirectory: Shared, Debug;
    ShareConsumer: Shared;
    SourcePosition:
        Plain, Clone, Debug, Display, From<(u64, u64)>, From<u64>, FromStr<Err = &'static str>,
        Hash, Ord;
    SourceRecord: Plain, Clone, Debug, Eq;
    SourceSummary: Plain, Clone, Debug, Eq;
    Split: Plain, Clone, Debug, Display, Eq, FromStr<Err = Error>;
    SplitReader: Shared;
    StaleCopyCheck: Plain, Debug;
    Start: Plain, Copy, Debug, Default, Eq;
    StepEndpoint: Plain, Clone, Debug, Eq;
    StepEvent: Plain, Clone, Debug, Eq;
    StepFactory: Shared, Clone, Debug;
    StepInput: Shared, Clone, Debug;
    StepInputConfig: Plain, Clone, Debug;
    StepOutput: Shared, Debug;
    StepOutputConfig: Plain, Clone, Debug;
    StepReader: Send, Unpin;
    StepReceipt: Plain, Clone, Debug, Default, Eq;
    StepWarning: Plain, Copy, Debug, Display, Eq;
    StoredRecord: Plain, Clone, Debug, Eq;
    Topic: Plain, Clone, Debug, Eq;
    Verdict: Plain, Copy, Debug, Eq;
    WriteSettings: Shared, Clone, Debug;
    blocking::Consumer: Shared;
    blocking::OrderedSource: Shared;
    blocking::Ottla: Shared, Clone, Debug;
    blocking::Producer: Shared;
    blocking::Reader: Shared;
    blocking::ShareConsumer: Shared;
    blocking::SplitReader: Shared;
    blocking::StepFactory: Shared, Clone, Debug;
    blocking::StepInput: Shared, Clone, Debug;
    blocking::StepOutput: Shared, Debug;
    blocking::StepReader: Send, Unpin, Iterator<Item = Result<StepEvent, Error>>;
}
