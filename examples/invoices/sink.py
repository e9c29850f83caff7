"""Copies the topic `invoices` into the table `invoices`. PGHOST and its relatives name the database."""

import json
import os
import socket
import sys

import psycopg
from confluent_kafka import Consumer

INSERT = """
    INSERT INTO invoices (order_id, customer, cents) VALUES (%(order_id)s, %(customer)s, %(cents)s)
    ON CONFLICT (order_id) DO NOTHING
"""

database = psycopg.connect(autocommit=True)
consumer = Consumer({
    "bootstrap.servers": os.environ.get("OTTLA_BOOTSTRAP", "127.0.0.1:9092"),
    "group.id": "invoice-sink",
    # A restarted process gets its partitions back at once. Each running process needs its own id.
    "group.instance.id": socket.gethostname(),
    "isolation.level": "read_committed",
    "auto.offset.reset": "earliest",
    "enable.auto.commit": False,
})
consumer.subscribe(["invoices"])

while True:
    message = consumer.poll(1)
    if message is None:
        continue
    if message.error():
        print(message.error(), file=sys.stderr)
        continue
    # The row commits before the offset. A crash between the two repeats the insert, which then does nothing.
    database.execute(INSERT, json.loads(message.value() or ""))
    consumer.commit(message=message)
