"""Driver for confluent-kafka (librdkafka). The command line is described in tests/src/records.rs."""

import time

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition

import admin_confluent
import records


def produce(a):
    producer = Producer({
        "bootstrap.servers": a.bootstrap,
        "enable.idempotence": a.idempotent,
        "compression.type": a.codec,
        "linger.ms": 5,
        "queue.buffering.max.messages": 1000000,
        **a.login,
    })
    failed = []

    def delivered(error, message):
        if error is not None:
            failed.append(str(error))

    for index in range(a.count):
        key, value, headers, timestamp = records.record(a.seed, index)
        producer.produce(a.topic, key=key, value=value, headers=headers, timestamp=timestamp,
                         partition=index % a.partitions, on_delivery=delivered)
        producer.poll(0)
        time.sleep(records.pause(a))
    left = producer.flush(240)
    if failed or left:
        raise SystemExit(f"{len(failed)} failed, {left} undelivered: {failed[:3]}")
    print(f"count={a.count}")


def load(a):
    producer = Producer({"bootstrap.servers": a.bootstrap, **a.settings})
    for wait in records.load_waits(a):
        if wait:
            time.sleep(wait)
        try:
            producer.produce(a.topic, value=records.LOAD_VALUE)
            producer.poll(0)
        except BufferError:
            # The queue is full.
            producer.poll(0.01)


def read(consumer, a):
    lines = {}
    deadline = time.monotonic() + 240
    while len(lines) < a.count:
        if time.monotonic() > deadline:
            ends = records.ends(lines)
            gaps = [(p, o) for p, end in ends.items() for o in range(end) if (p, o) not in lines]
            raise SystemExit(f"read {len(lines)} of {a.count} records in 240 s, up to {ends}, without {gaps[:10]}")
        for m in consumer.consume(min(1000, a.count - len(lines)), timeout=0.5):
            if m.error() is not None:
                if m.error().code() == KafkaError._PARTITION_EOF:
                    continue
                raise KafkaException(m.error())
            at = (m.partition(), m.offset())
            lines[at] = records.line(*at, m.timestamp()[1], m.key(), m.value(), m.headers())
    return lines


def consume(a):
    consumer = Consumer({"bootstrap.servers": a.bootstrap, "group.id": "unused",
                         "enable.auto.commit": False, **a.login})
    consumer.assign([TopicPartition(a.topic, p, 0) for p in range(a.partitions)])
    records.report(read(consumer, a))
    consumer.close()


def group(a):
    consumer = Consumer({"bootstrap.servers": a.bootstrap, "group.id": a.group,
                         "enable.auto.commit": False, "auto.offset.reset": "earliest", **a.login})
    consumer.subscribe([a.topic])
    lines = read(consumer, a)
    consumer.commit(offsets=[TopicPartition(a.topic, p, o) for p, o in records.ends(lines).items()],
                    asynchronous=False)
    consumer.close()
    records.report(lines)


def copy(a):
    # The idle time is the workaround in docs/clients.md, "Known problems".
    producer = Producer({"bootstrap.servers": a.bootstrap, "transactional.id": a.group, "connections.max.idle.ms": 3000})
    producer.init_transactions()
    consumer = Consumer({"bootstrap.servers": a.bootstrap, "group.id": a.group, "enable.auto.commit": False,
                         "auto.offset.reset": "earliest", "session.timeout.ms": 6000, "heartbeat.interval.ms": 1000})
    consumer.subscribe([a.topic])
    for ends in records.transaction_ends():
        while not (read := [m for m in consumer.consume(100, 0.1) if not m.error()]):
            pass
        offsets = records.ends((m.partition(), m.offset()) for m in read)
        for commits in ends:
            producer.begin_transaction()
            for m in read:
                producer.produce(a.group, value=m.value(), partition=m.partition())
            producer.send_offsets_to_transaction([TopicPartition(a.topic, *end) for end in offsets.items()],
                                                 consumer.consumer_group_metadata())
            producer.flush()
            (producer.commit_transaction if commits else producer.abort_transaction)()


def share(a):
    # The old version of the library lacks these.
    from confluent_kafka import AcknowledgeType, ShareConsumer

    consumer = ShareConsumer({"bootstrap.servers": a.bootstrap, "group.id": a.group, "client.rack": a.rack,
                              "share.acknowledgement.mode": "explicit"})
    consumer.subscribe([a.topic])
    while True:
        for message in consumer.poll(1):
            count = message.delivery_count()
            print("delivered", message.partition(), message.offset(), count, flush=True)
            verdicts = {b"reject": AcknowledgeType.REJECT, b"release": AcknowledgeType.RELEASE,
                        b"retry": AcknowledgeType.RELEASE if count == 1 else AcknowledgeType.ACCEPT}
            consumer.acknowledge(message, verdicts.get(message.value(), AcknowledgeType.ACCEPT))


if __name__ == "__main__":
    options = records.arguments()
    modes = {"produce": produce, "consume": consume, "group": group, "admin": admin_confluent.run, "load": load,
             "copy": copy, "share": share}
    modes[options.mode](options)
