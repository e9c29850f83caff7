"""Ordered appends, with numbers as positions."""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import NamedTuple

from . import _native as native
from ._handles import Handle
from ._values import Record

NO_POSITION = -1


class SourceRecord(NamedTuple):
    """A record with the source's own position for it, from 0 on."""

    position: int
    topic: str
    record: Record


@dataclass(frozen=True, slots=True)
class AppendReceipt:
    """The records that an append has stored and skipped, and the source's position after it."""

    appended: int
    skipped: int
    position: int | None


def read_position(result: native.CResult) -> int | None:
    return None if result.position == NO_POSITION else int(result.position)


def read_receipt(result: native.CResult) -> AppendReceipt:
    return AppendReceipt(result.appended, result.discarded, read_position(result))


class OrderedSource(Handle):
    """Stores each of its positions once, atomically with the record."""

    def append(self, records: Iterable[SourceRecord]) -> AppendReceipt:
        """Stores the records above the source's position, all or none."""
        return self._append(records, None)

    def append_if(self, expected: int | None, records: Iterable[SourceRecord]) -> AppendReceipt:
        """The same, but raises ConflictError unless the source has this position."""
        return self._append(records, NO_POSITION if expected is None else expected)

    def _append(self, records: Iterable[SourceRecord], expected: int | None) -> AppendReceipt:
        given = native.CRecords()
        for position, topic, record in records:
            given.add_record(record)
            given.items[-1].topic = given.c_bytes(native.text(topic))
            given.items[-1].offset = native.int64(position)
        options = native.c_options({"expected": expected})
        return native.call("append", read_receipt, self._handle, given.array(), len(given.items), options)
