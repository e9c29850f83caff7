"""Kafka's topics in this process, in a bucket, or in a running cluster.

Calls release the interpreter's lock, and Ctrl-C cancels them. Durations are seconds, and timestamps milliseconds since 1970.
"""

from ._errors import (
    AbortError,
    AlreadyExistsError,
    BusyError,
    ClosedError,
    ConflictError,
    DeniedError,
    FencedError,
    InvalidError,
    NotFoundError,
    OttlaError,
    UnavailableError,
)
from ._handles import Consumer, Producer, Reader, ShareConsumer
from ._instance import Broker, Ottla, connect, open
from ._native import version
from ._sources import AppendReceipt, OrderedSource, SourceRecord
from ._steps import (
    StepConsumer,
    StepEvent,
    StepInput,
    StepOutput,
    StepReader,
    StepReceipt,
    StepWarning,
)
from ._values import PartitionRange, Position, Record, StoredRecord, Verdict

__all__ = [
    "AbortError",
    "AlreadyExistsError",
    "AppendReceipt",
    "Broker",
    "BusyError",
    "ClosedError",
    "ConflictError",
    "Consumer",
    "DeniedError",
    "FencedError",
    "InvalidError",
    "NotFoundError",
    "OrderedSource",
    "Ottla",
    "OttlaError",
    "PartitionRange",
    "Position",
    "Producer",
    "Reader",
    "Record",
    "ShareConsumer",
    "SourceRecord",
    "StepConsumer",
    "StepEvent",
    "StepInput",
    "StepOutput",
    "StepReader",
    "StepReceipt",
    "StepWarning",
    "StoredRecord",
    "UnavailableError",
    "Verdict",
    "connect",
    "open",
    "version",
]
