"""Works on one stage of the pipeline: `worker.py price` or `worker.py bill`."""

import json
import os
import socket
import sys
from typing import Any

from confluent_kafka import Consumer, Producer

CENTS_PER_ITEM = 250


def price(task: Any) -> dict[str, Any]:
    return {"cents": task["source"]["value"]["quantity"] * CENTS_PER_ITEM}


def bill(task: Any) -> dict[str, Any]:
    order = task["source"]["value"]
    cents = task["inputs"]["price"]["cents"]
    return {"invoice": {"order_id": order["id"], "customer": order["customer"], "cents": cents}}


stage = sys.argv[1]
work = {"price": price, "bill": bill}[stage]
bootstrap = os.environ.get("OTTLA_BOOTSTRAP", "127.0.0.1:9092")
producer = Producer({"bootstrap.servers": bootstrap})
consumer = Consumer({
    "bootstrap.servers": bootstrap,
    "group.id": f"pipeline.billing.{stage}.workers",
    # A restarted process gets its partitions back at once. Each running process needs its own id.
    "group.instance.id": socket.gethostname(),
    "auto.offset.reset": "earliest",
    "enable.auto.commit": False,
})
consumer.subscribe([f"pipeline.billing.{stage}.tasks"])

while True:
    message = consumer.poll(1)
    if message is None:
        continue
    if message.error():
        print(message.error(), file=sys.stderr)
        continue
    outputs = work(json.loads(message.value() or ""))
    # After a crash the task is answered again, and the pipeline ignores the second result.
    producer.produce(f"pipeline.billing.{stage}.results", json.dumps({"outputs": outputs}), message.key())
    producer.flush()
    consumer.commit(message=message)
