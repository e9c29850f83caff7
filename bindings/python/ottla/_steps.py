"""The endpoints of durable steps."""

import warnings
from collections.abc import Iterable
from dataclasses import dataclass
from enum import IntEnum
from typing import Self

from . import _native as native
from ._handles import Handle
from ._values import Record, StoredRecord


class StepEvent(IntEnum):
    """The events of a step, in their order. StepConsumer describes each."""

    RECORDS = 1
    FULL = 2
    END = 3
    DURABLE = 4


class StepWarning(UserWarning):
    """A repeated step of an output is not as it was: the engine is not deterministic."""


@dataclass(frozen=True, slots=True)
class StepReceipt:
    """The records that a write has stored, which are its last ones; the others; and the texts of its warnings."""

    appended: int
    discarded: int
    warnings: tuple[str, ...]


class StepConsumer:
    """Receives the events of StepInput.read, in the order of these methods. Override those that you need."""

    def records(self, step: int, records: list[StoredRecord]) -> None:
        """The next records of the step. Another read may divide the same records differently."""

    def full(self, step: int) -> None:
        """The open step takes no more records, and waits for its commit."""

    def end(self, step: int) -> None:
        """The step is complete and recorded. Results may go to a step output of the same cluster now."""

    def durable(self, step: int) -> None:
        """A restore keeps the step. Results may leave the cluster now, for example in a checkpoint."""


def read_event(result: native.CResult) -> tuple[StepEvent, list[StoredRecord]]:
    return StepEvent(result.event), native.records(result)


def read_receipt(result: native.CResult) -> StepReceipt:
    return StepReceipt(result.appended, result.discarded, tuple(native.notes(result)))


def warn(texts: Iterable[str]) -> None:
    for text in texts:
        warnings.warn(text, StepWarning, stacklevel=3)


class StepEndpoint(Handle):
    def changes(self) -> list[str]:
        """The differences that the opening has found, each with the reason why it is compatible."""
        return native.call("step_changes", native.notes, self._handle)


class StepReader(Handle):
    """Yields each event of a step with its records, which only RECORDS has. It ends after DURABLE."""

    def __init__(self, handle: int, step_input: "StepInput") -> None:
        super().__init__(handle)
        self._input = step_input
        self._has_ended = False

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> tuple[StepEvent, list[StoredRecord]]:
        if self._has_ended:
            raise StopIteration
        # The check fails once another thread has closed the input.
        event, records = native.call("next_event", read_event, self._handle, check=self._input.steps)
        self._has_ended = event == StepEvent.DURABLE
        return event, records


class StepInput(StepEndpoint):
    """Divides topics into numbered steps. A recorded step has the same records in the same order every time."""

    def read(self, step: int, consumer: StepConsumer, *, until_durable: bool = True) -> None:
        """Feeds a step from its first record on, signals its end, and signals when it is durable.

        The open step is fed until the consumer or another thread commits it. A step that can no longer be replayed raises
        NotFoundError before its end. Without until_durable, it returns after the end.
        """
        last = StepEvent.DURABLE if until_durable else StepEvent.END
        with self.reader(step) as reader:
            event = None
            while event != last:
                event, records = next(reader)
                match event:
                    case StepEvent.RECORDS:
                        consumer.records(step, records)
                    case StepEvent.FULL:
                        consumer.full(step)
                    case StepEvent.END:
                        consumer.end(step)
                    case StepEvent.DURABLE:
                        consumer.durable(step)

    def reader(self, step: int) -> StepReader:
        """The events of read, one at a time. An engine may stop after END, and so avoid the wait for DURABLE."""
        return StepReader(native.call("read_step", native.handle, self._handle, native.int64(step)), self)

    def commit(self, step: int) -> None:
        """Ends and records the open step. If nobody has begun to read it, it has the records that the topics have now."""
        self._run("commit_step", native.int64(step))

    def steps(self) -> range:
        """The recorded, unexpired steps, which can be read without waiting. The stop of the range is the open step."""
        (steps,) = native.call("steps", native.ranges, self._handle)
        return range(steps.start, steps.end)

    def expire(self, step: int) -> None:
        """Forgets the steps before this one, and releases their records to retention and key compaction."""
        self._run("expire_step", native.int64(step))


class StepOutput(StepEndpoint):
    """Writes numbered steps to a topic, each record once. It issues a StepWarning when a repeated step is not as it was."""

    def start_step(self, step: int) -> None:
        """Begins a step, or begins it again."""
        warn(native.call("start_step", native.notes, self._handle, native.int64(step)))

    def write(self, records: Iterable[Record]) -> StepReceipt:
        """Writes the next records of the step, all or none. After an interrupt, start the step again.

        As many records as the step has had before are discarded. More are appended, unless a later step is written.
        """
        given = native.CRecords()
        for record in records:
            given.add_record(record)
        receipt = native.call("write_step", read_receipt, self._handle, given.array(), len(given.items))
        warn(receipt.warnings)
        return receipt

    def flush(self) -> None:
        """Waits until a restore keeps all writes. An engine calls it before a checkpoint."""
        self._run("flush_steps")

    def expire_step(self, step: int) -> None:
        """Forgets the positions of the steps before this one. They cannot be started again."""
        self._run("expire_step", native.int64(step))
