"""Ordered appends, with numbers as positions."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import NamedTuple

from . import _native as native
from ._errors import ConflictError
from ._handles import Handle
from ._values import Record

NO_POSITION = -1


class SourceRecord(NamedTuple):
    """A record with the source's own position for it, from 0 to 2**63 - 1."""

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

    def position(self) -> int | None:
        """The position to continue behind, as of the opening or the last append. None before the first."""
        return native.call("position", read_position, self._handle)

    def advance(self, position: int) -> int | None:
        """Raises the position without records, and returns it. A position that the source has changes nothing."""
        return self._change("advance", read_position, native.int64(position))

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
        return self._change("append", read_receipt, given.array(), len(given.items), options)

    def _change(self, name: str, read: Callable[[native.CResult], native.T], *arguments: native.Argument) -> native.T:
        try:
            return native.call(name, read, self._handle, *arguments)
        except ConflictError as error:
            error.position = self.position()
            raise
