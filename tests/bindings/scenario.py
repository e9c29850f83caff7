"""Prints scenario.txt."""

from collections.abc import Callable, Iterable

import ottla
from ottla import Record, Verdict

KINDS = {
    ottla.AlreadyExistsError: "ALREADY_EXISTS",
    ottla.ClosedError: "CLOSED",
    ottla.DeniedError: "DENIED",
    ottla.FencedError: "FENCED",
    ottla.InvalidError: "INVALID",
    ottla.NotFoundError: "NOT_FOUND",
}


def places(positions: Iterable[ottla.Position | None]) -> str:
    return " ".join(f"{position.partition}@{position.offset}" if position else "-" for position in positions)


def quoted(content: bytes | None) -> str:
    return "-" if content is None else f'"{content.decode()}"'


def offsets(instance: ottla.Ottla) -> str:
    return " ".join(f"{span.partition}:{span.start}-{span.end}" for span in instance.offsets("orders"))


def failure(label: str, action: Callable[[], object], *, with_code: bool = False) -> ottla.OttlaError:
    try:
        action()
    except ottla.OttlaError as error:
        print(f"{label}: {KINDS[type(error)]}" + (f" {error.kafka_code}" if with_code else ""))
        return error
    raise AssertionError(f"{label}: no error")


def take(consumer: ottla.Consumer | ottla.Reader, count: int) -> list[ottla.StoredRecord]:
    records: list[ottla.StoredRecord] = []
    while len(records) < count:
        records += consumer.poll()
    return records


def topics_and_reads(broker: ottla.Broker, producer: ottla.Producer) -> None:
    addresses = [broker.bootstrap_servers, broker.registry_url, broker.rest_url]
    print("served:", *(str(address).rstrip("0123456789") for address in addresses))
    broker.create_topic("orders", 3, {"retention.ms": -1})
    failure("created twice", lambda: broker.create_topic("orders"), with_code=True)
    print("topics:", *(f"{name}={count}" for name, count in broker.topics().items()))
    records = [
        Record("grüße", key="foobar", headers=[("trace", b"1"), ("none", None)], timestamp=1000),
        Record(b"", partition=0, timestamp=2000),
        Record(None, key=b"", partition=0, timestamp=3000),
    ]
    print("sent:", places(producer.send_batch("orders", records)))
    print("offsets:", offsets(broker))
    with broker.reader("orders") as reader:
        for _, record in zip(range(3), reader, strict=False):
            headers = [f"{name}={quoted(value)}" for name, value in record.headers]
            print("read:", places([record]), quoted(record.key), quoted(record.value), *headers, record.timestamp)
    print("from offset 2:", places(take(broker.reader("orders", offset=2, partition=0), 1)))
    print("from time 1500:", places(take(broker.reader("orders", time=1500), 2)))
    failure("invalid option", lambda: broker.producer(compression="zip"))  # type: ignore[arg-type]


def groups_and_transactions(broker: ottla.Broker, producer: ottla.Producer) -> None:
    with broker.consumer("billing", "orders") as consumer:
        print("group:", places(take(consumer, 3)))
        consumer.rewind()
        print("rewound:", places(take(consumer, 3)))
        consumer.commit()
    producer.send("orders", "fourth", key="foobar")
    broker.create_topic("invoices")
    older = broker.producer(transactional_id="biller", transaction_timeout=60)
    with broker.consumer("billing", ["orders"]) as consumer:
        print("next member:", places(next(consumer.batches())))
        older.send("invoices", "aborted")
        older.abort()
        with older.transaction():
            older.send("invoices", "committed")
            older.send_offsets(consumer)
    print("committed:", places(take(broker.reader("invoices"), 1)))
    print("uncommitted:", places(take(broker.reader("invoices", uncommitted=True), 2)))
    producer.send("orders", "fifth", key="foobar")
    with broker.consumer("billing", "orders") as consumer:
        print("after the transaction:", places(consumer.poll()))
    broker.producer(transactional_id="biller").close()
    failure("older producer", lambda: older.send("invoices", "fenced"))


def share_group(broker: ottla.Broker, producer: ottla.Producer) -> None:
    broker.create_topic("jobs")
    broker.configure_group("workers", {"share.auto.offset.reset": "earliest"})
    producer.send("jobs", "job")
    with broker.share_consumer("workers", "jobs") as worker:
        for verdicts in [Verdict.RELEASE], [Verdict.RENEW, Verdict.ACCEPT]:
            records = next(worker.batches(records_max=1))
            print("delivery:", places(records), records[0].delivery_count)
            for verdict in verdicts:
                worker.acknowledge(records, verdict)


def faults(broker: ottla.Broker, producer: ottla.Producer) -> None:
    broker.create_topic("small", 2)
    broker.configure_topic("small", {"max.message.bytes": 1000})
    with broker.producer() as plain:
        records = [Record("fits", partition=0), Record("x" * 2000, partition=1)]
        error = failure("partial send", lambda: plain.send_batch("small", records), with_code=True)
    print("stored:", places(error.stored))
    broker.inject(error=29, api="Produce", count="always")
    failure("injected", lambda: producer.send("jobs", "refused"), with_code=True)
    broker.clear_faults()
    broker.drop_connections()
    broker.restart()
    print("after the faults:", places([producer.send("jobs", "stored")]))


def main() -> None:
    with ottla.Broker(serve=["registry", "rest"]) as broker:
        producer = broker.producer(compression="zstd")
        for step in topics_and_reads, groups_and_transactions, share_group, faults:
            step(broker, producer)
        with ottla.connect(broker.bootstrap_servers) as client:
            print("connected:", offsets(client))
            client.delete_topic("orders")
            failure("deleted", lambda: offsets(client))
    broker.close()
    failure("closed instance", broker.topics)
    failure("its producer", lambda: producer.send("jobs", "late"))


main()
