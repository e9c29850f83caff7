"""Durable steps and ordered appends in the Python package."""

import random
import threading
from concurrent.futures import ThreadPoolExecutor

import ottla
import pytest

SOON = 60


class Events(ottla.StepConsumer):
    """Notes all events, and commits a full step itself."""

    def __init__(self, step_input):
        self.input = step_input
        self.seen = []
        self.has_records = threading.Event()

    def records(self, step, records):
        self.seen.extend(record.value for record in records)
        self.has_records.set()

    def full(self, step):
        self.seen.append("full")
        self.input.commit(step)

    def end(self, step):
        self.seen.append(f"end {step}")

    def durable(self, step):
        self.seen.append(f"durable {step}")


def read(step_input, step, **options):
    events = Events(step_input)
    step_input.read(step, events, **options)
    return events.seen


def records(*values):
    return [ottla.Record(value, partition=0) for value in values]


def test_the_consumer_commits_and_a_successor_replays(ottla_broker):
    ottla_broker.producer().send_batch("in", records("a", "b", "c", "d"))
    first = ottla_broker.step_input("engine", "in", records_max=2)
    assert read(first, 0) == [b"a", b"b", "full", "end 0", "durable 0"]
    assert read(first, 1, until_durable=False) == [b"c", b"d", "full", "end 1"]

    with ottla.connect(ottla_broker.bootstrap_servers) as client:
        second = client.step_input("engine", ["in"])
        assert (second.steps(), second.changes()) == (range(2), [])
        assert read(second, 1) == [b"c", b"d", "end 1", "durable 1"]
        second.expire(1)
        with pytest.raises(ottla.NotFoundError, match="step 0 has expired"):
            read(second, 0)
        with pytest.raises(ottla.InvalidError, match="out of range"):
            read(second, -1)
    with pytest.raises(ottla.FencedError):
        first.commit(2)


def test_a_reader_yields_the_events_of_a_step_and_may_stop_after_the_end(ottla_broker):
    event = ottla.StepEvent
    ottla_broker.producer().send("in", "a")
    step_input = ottla_broker.step_input("engine", "in", records_max=1)
    with step_input.reader(0) as reader:
        assert [next(reader)[0] for _ in range(2)] == [event.RECORDS, event.FULL]
        step_input.commit(0)
        assert next(reader) == (event.END, [])
    replayed = [(kind, [record.value for record in fed]) for kind, fed in step_input.reader(0)]
    assert replayed == [(event.RECORDS, [b"a"]), (event.END, []), (event.DURABLE, [])]


def test_another_thread_commits_the_open_step_or_closes_the_input(ottla_broker):
    ottla_broker.producer().send("in", "a")
    step_input = ottla_broker.step_input("engine", "in")
    with ThreadPoolExecutor() as pool, step_input:
        events = Events(step_input)
        reading = pool.submit(step_input.read, 0, events)
        assert events.has_records.wait(SOON)
        step_input.commit(0)
        reading.result(SOON)
        assert events.seen == [b"a", "end 0", "durable 0"]
        reading = pool.submit(step_input.read, 1, events)
    with pytest.raises(ottla.ClosedError):
        reading.result(SOON)


def test_an_exception_of_the_consumer_loses_no_record(ottla_broker):
    class Failing(ottla.StepConsumer):
        def records(self, step, records):
            raise KeyError(step)

    ottla_broker.producer().send("in", "a")
    step_input = ottla_broker.step_input("engine", "in", records_max=1)
    with pytest.raises(KeyError):
        step_input.read(0, Failing())
    assert read(step_input, 0) == [b"a", "full", "end 0", "durable 0"]


def test_an_output_discards_appends_and_warns(ottla_broker):
    output = ottla_broker.step_output("engine", "out", compression="lz4", transaction_timeout=90)
    for step, values in enumerate(["ab", "c"]):
        output.start_step(step)
        assert output.write(records(*values)) == ottla.StepReceipt(len(values), 0, ())
    output.start_step(0)
    with pytest.warns(ottla.StepWarning, match="step 0 has other records"):
        assert output.write(records("a", "x")).discarded == 2
    output.start_step(0)
    with pytest.warns(ottla.StepWarning, match="step 0 has fewer records"):
        output.start_step(1)
    assert output.write(records("c", "d")) == ottla.StepReceipt(1, 1, ())
    with pytest.raises(ottla.InvalidError) as refusal:
        output.write(records("e", random.Random(0).randbytes(2_000_000)))
    assert (refusal.value.refused_record, refusal.value.stored) == (1, [])
    output.flush()
    output.expire_step(1)
    with pytest.raises(ottla.NotFoundError):
        output.start_step(0)
    reader = ottla_broker.reader("out")
    assert [next(reader).value for _ in range(4)] == [b"a", b"b", b"c", b"d"]


def test_an_opening_gives_its_reasons_and_an_endpoint_can_be_deleted(ottla_broker):
    for topic in ("in", "more"):
        ottla_broker.create_topic(topic)
    ottla_broker.step_input("engine", "in", first_step=5)
    assert "topic more is new" in ottla_broker.step_input("engine", ["in", "more"]).changes()[0]
    ottla_broker.delete_topic("in")
    ottla_broker.create_topic("in")
    with pytest.raises(ottla.InvalidError, match="deleted and created again"):
        ottla_broker.step_input("engine", "in")
    assert ottla_broker.step_endpoints() == ["engine"]
    ottla_broker.delete_step_endpoint("engine")
    assert ottla_broker.step_input("engine", "in").steps() == range(0)


def test_a_source_stores_each_position_once(ottla_broker):
    def at(*positions):
        return [ottla.SourceRecord(position, "rows", ottla.Record(str(position), partition=0)) for position in positions]

    assert ottla_broker.source_position("table") is None
    source = ottla_broker.open_source("table")
    assert source.position() is None
    assert source.append_if(None, at(0, 5)) == ottla.AppendReceipt(2, 0, 5)
    assert source.append(at(5, 7)) == ottla.AppendReceipt(1, 1, 7)
    with pytest.raises(ottla.ConflictError) as conflict:
        source.append_if(5, at(8))
    assert (conflict.value.position, conflict.value.refused_record) == (7, None)
    with pytest.raises(ottla.InvalidError) as refusal:
        source.append(at(9, 8))
    assert refusal.value.refused_record == 1
    assert ottla_broker.source_position("table") == source.position() == 7
    assert source.advance(20) == ottla_broker.archived_source_position("table") == 20
    reader = ottla_broker.reader("rows")
    assert [next(reader).value for _ in range(3)] == [b"0", b"5", b"7"]
    ottla_broker.delete_source("table")
    with pytest.raises(ottla.FencedError):
        source.append(at(8))
