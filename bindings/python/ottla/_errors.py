"""One exception for each kind of error in ottla.h."""

from collections.abc import Sequence

from ._values import Position


class OttlaError(Exception):
    """The base of all errors of the library."""

    kafka_code: int | None = None
    """Kafka's error code, if a broker has sent one."""
    stored: Sequence[Position | None] = ()
    """After a failed send, the position of each record that is known to be stored. It may be empty if none is."""
    refused_record: int | None = None
    """The index of the record that cannot be produced, if one is at fault. An append or a step's write has then stored nothing."""


class InvalidError(OttlaError, ValueError):
    """Repeating the call does not help."""


class NotFoundError(OttlaError):
    """The topic, the partition or the step does not exist."""


class AlreadyExistsError(OttlaError):
    """The topic exists."""


class DeniedError(OttlaError):
    """The credentials are wrong, or lack a right."""


class UnavailableError(OttlaError):
    """No answer came in time. A write may have taken effect."""


class BusyError(OttlaError):
    """Another process owns the bucket. The message names it."""


class FencedError(OttlaError):
    """Another producer has the transactional id, or another member the records."""


class AbortError(OttlaError):
    """The transaction has to be aborted."""


class ClosedError(OttlaError):
    """The handle is closed, or this process is the child of a fork."""


class ConflictError(OttlaError):
    """A source has another position, or a restore has moved it or a step endpoint back."""

    position: int | None = None
    """After an append, the position that the source has."""


BY_CODE: dict[int, type[OttlaError]] = {
    1: InvalidError,
    2: NotFoundError,
    3: AlreadyExistsError,
    4: DeniedError,
    5: UnavailableError,
    6: BusyError,
    7: FencedError,
    8: AbortError,
    9: ClosedError,
    11: ConflictError,
}
