"""Records and their positions."""

from collections.abc import Sequence
from dataclasses import KW_ONLY, dataclass
from enum import IntEnum


@dataclass(frozen=True, slots=True)
class Record:
    """A record to send. Texts are sent as UTF-8. Without a partition, its key places it as Kafka's Java client does."""

    value: bytes | str | None
    _: KW_ONLY
    key: bytes | str | None = None
    headers: Sequence[tuple[str, bytes | str | None]] = ()
    partition: int | None = None
    timestamp: int | None = None


@dataclass(frozen=True, slots=True)
class Position:
    """The place of a stored record."""

    topic: str
    partition: int
    offset: int


@dataclass(frozen=True, slots=True)
class StoredRecord(Position):
    """A record that was read. Its delivery count begins at 1 in a share group, and is 0 elsewhere."""

    key: bytes | None
    value: bytes | None
    headers: tuple[tuple[str, bytes | None], ...]
    timestamp: int
    delivery_count: int


@dataclass(frozen=True, slots=True)
class PartitionRange:
    """The first offset of a partition that can be read, and the offset of its next record."""

    partition: int
    start: int
    end: int


class Verdict(IntEnum):
    """The fate of a record in a share group: done, delivered again, failed for good, or locked for longer."""

    ACCEPT = 1
    RELEASE = 2
    REJECT = 3
    RENEW = 4
