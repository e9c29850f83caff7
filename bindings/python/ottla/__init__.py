"""Kafka's topics in this process, in a bucket, or in a running cluster.

Calls release the interpreter's lock, and Ctrl-C cancels them. Durations are seconds, and timestamps milliseconds since 1970.
"""

from ._errors import (
    AbortError,
    AlreadyExistsError,
    BusyError,
    ClosedError,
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
from ._values import PartitionRange, Position, Record, StoredRecord, Verdict

__all__ = [
    "AbortError",
    "AlreadyExistsError",
    "Broker",
    "BusyError",
    "ClosedError",
    "Consumer",
    "DeniedError",
    "FencedError",
    "InvalidError",
    "NotFoundError",
    "Ottla",
    "OttlaError",
    "PartitionRange",
    "Position",
    "Producer",
    "Reader",
    "Record",
    "ShareConsumer",
    "StoredRecord",
    "UnavailableError",
    "Verdict",
    "connect",
    "open",
    "version",
]
