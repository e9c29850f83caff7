"""Driver for aiokafka. The command line is described in tests/src/records.rs."""

import asyncio
import time

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition
from aiokafka.abc import AbstractTokenProvider
from aiokafka.helpers import create_ssl_context

import records


class Token(AbstractTokenProvider):
    def __init__(self, text):
        self.text = text

    async def token(self):
        return self.text


def login(a):
    if not a.login:
        return {}
    return {
        "security_protocol": "SASL_SSL",
        "ssl_context": create_ssl_context(cafile=a.login["ssl.ca.location"]),
        "sasl_mechanism": a.login["sasl.mechanism"],
        "sasl_plain_username": a.login["sasl.username"],
        "sasl_plain_password": a.login["sasl.password"],
        "sasl_oauth_token_provider": Token(a.login["sasl.password"]),
    }


async def produce(a):
    producer = AIOKafkaProducer(
        bootstrap_servers=a.bootstrap,
        acks="all",
        enable_idempotence=a.idempotent,
        compression_type=None if a.codec == "none" else a.codec,
        linger_ms=5,
        **login(a),
    )
    await producer.start()
    sent = []
    for index in range(a.count):
        key, value, headers, timestamp = records.record(a.seed, index)
        sent.append(await producer.send(a.topic, key=key, value=value, headers=headers,
                                        timestamp_ms=timestamp, partition=index % a.partitions))
        if a.pause:
            await asyncio.sleep(records.pause(a))
    await asyncio.gather(*sent)
    await producer.stop()
    print(f"count={a.count}")


async def load(a):
    producer = AIOKafkaProducer(bootstrap_servers=a.bootstrap, **a.settings)
    await producer.start()
    for wait in records.load_waits(a):
        if wait:
            await asyncio.sleep(wait)
        # Waits while a batch is full.
        await producer.send(a.topic, value=records.LOAD_VALUE)


async def read(consumer, a):
    lines = {}
    deadline = time.monotonic() + 240
    while len(lines) < a.count:
        if time.monotonic() > deadline:
            raise SystemExit(f"read {len(lines)} of {a.count} records in 240 s")
        polled = await consumer.getmany(timeout_ms=500, max_records=a.count - len(lines))
        for batch in polled.values():
            for m in batch:
                at = (m.partition, m.offset)
                lines[at] = records.line(*at, m.timestamp, m.key, m.value, m.headers)
    return lines


async def consume(a):
    consumer = AIOKafkaConsumer(bootstrap_servers=a.bootstrap, enable_auto_commit=False,
                                auto_offset_reset="earliest", **login(a))
    consumer.assign([TopicPartition(a.topic, p) for p in range(a.partitions)])
    await consumer.start()
    records.report(await read(consumer, a))
    await consumer.stop()


async def group(a):
    consumer = AIOKafkaConsumer(a.topic, bootstrap_servers=a.bootstrap, group_id=a.group,
                                enable_auto_commit=False, auto_offset_reset="earliest", **login(a))
    await consumer.start()
    lines = await read(consumer, a)
    await consumer.commit({TopicPartition(a.topic, p): end
                           for p, end in records.ends(lines).items()})
    await consumer.stop()
    records.report(lines)


if __name__ == "__main__":
    options = records.arguments()
    modes = {"produce": produce, "consume": consume, "group": group, "load": load}
    asyncio.run(modes[options.mode](options))
