"""Driver for kafka-python. The command line is described in tests/src/records.rs."""

import signal
import time
from collections import deque

from kafka import KafkaConsumer, KafkaProducer, TopicPartition
from kafka.net.sasl.oauth import AbstractTokenProvider
from kafka.structs import OffsetAndMetadata

import admin_kafka_python
import records

# The library bounds neither the records that wait nor their memory.
PENDING_MAX = 10_000


class Token(AbstractTokenProvider):
    def __init__(self, text):
        self.text = text

    def token(self):
        return self.text


def login(a):
    if not a.login:
        return {}
    return {
        "security_protocol": "SASL_SSL",
        "ssl_cafile": a.login["ssl.ca.location"],
        "sasl_mechanism": a.login["sasl.mechanism"],
        "sasl_plain_username": a.login["sasl.username"],
        "sasl_plain_password": a.login["sasl.password"],
        "sasl_oauth_token_provider": Token(a.login["sasl.password"]),
    }


def load(a):
    producer = KafkaProducer(bootstrap_servers=a.bootstrap, **a.settings)
    pending = deque()
    for wait in records.load_waits(a):
        if wait:
            time.sleep(wait)
        pending.append(producer.send(a.topic, value=records.LOAD_VALUE))
        if len(pending) == PENDING_MAX:
            pending.popleft().get()


def produce(a):
    producer = KafkaProducer(
        bootstrap_servers=a.bootstrap,
        acks="all",
        enable_idempotence=a.idempotent,
        compression_type=None if a.codec == "none" else a.codec,
        linger_ms=5,
        **login(a),
    )
    futures = []
    for index in range(a.count):
        key, value, headers, timestamp = records.record(a.seed, index)
        futures.append(producer.send(a.topic, key=key, value=value, headers=headers,
                                     timestamp_ms=timestamp, partition=index % a.partitions))
        time.sleep(records.pause(a))
    producer.flush(timeout=240)
    for future in futures:
        future.get(timeout=240)
    producer.close()
    print(f"count={a.count}")


def read(consumer, a):
    lines = {}
    deadline = time.monotonic() + 240
    while len(lines) < a.count:
        if time.monotonic() > deadline:
            raise SystemExit(f"read {len(lines)} of {a.count} records in 240 s")
        for batch in consumer.poll(timeout_ms=500, max_records=a.count - len(lines)).values():
            for m in batch:
                at = (m.partition, m.offset)
                lines[at] = records.line(*at, m.timestamp, m.key, m.value, m.headers)
    return lines


def consumer_of(a, **settings):
    # A consumer that subscribes while its first metadata request is under way forgets the subscription until it asks
    # again, by default after five minutes.
    return KafkaConsumer(bootstrap_servers=a.bootstrap, enable_auto_commit=False, metadata_max_age_ms=1000,
                         **login(a), **settings)


def consume(a):
    consumer = consumer_of(a)
    partitions = [TopicPartition(a.topic, p) for p in range(a.partitions)]
    consumer.assign(partitions)
    consumer.seek_to_beginning(*partitions)
    records.report(read(consumer, a))
    consumer.close()


def group(a):
    consumer = consumer_of(a, group_id=a.group, auto_offset_reset="earliest")
    consumer.subscribe([a.topic])
    lines = read(consumer, a)
    consumer.commit({TopicPartition(a.topic, p): OffsetAndMetadata(o, "", -1)
                     for p, o in records.ends(lines).items()})
    consumer.close()
    records.report(lines)


def copy(a):
    producer = KafkaProducer(bootstrap_servers=a.bootstrap, transactional_id=a.group)
    producer.init_transactions()
    consumer = consumer_of(a, group_id=a.group, auto_offset_reset="earliest", isolation_level="read_committed",
                           session_timeout_ms=6000, heartbeat_interval_ms=1000)
    consumer.subscribe([a.topic])
    for ends in records.transaction_ends():
        while not (polled := consumer.poll(timeout_ms=100, max_records=100)):
            pass
        offsets = {partition: OffsetAndMetadata(read[-1].offset + 1, "", -1) for partition, read in polled.items()}
        # The signal ends a program that hangs: docs/clients.md, "Known problems".
        signal.alarm(10)
        for commits in ends:
            producer.begin_transaction()
            for read in polled.values():
                for m in read:
                    producer.send(a.group, value=m.value, partition=m.partition)
            producer.send_offsets_to_transaction(offsets, a.group)
            producer.flush()
            (producer.commit_transaction if commits else producer.abort_transaction)()
        signal.alarm(0)


if __name__ == "__main__":
    options = records.arguments()
    modes = {"produce": produce, "consume": consume, "group": group, "admin": admin_kafka_python.run, "load": load,
             "copy": copy}
    modes[options.mode](options)
