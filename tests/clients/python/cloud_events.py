"""The SDK of CloudEvents between HTTP and a Kafka client, in all modes: cloud_events.py REST_ADDRESS BOOTSTRAP.

It needs the topics from-http and from-kafka, each with one partition. See tests/suites/rest/events.rs.
"""

import json
import sys
from datetime import UTC, datetime
from http.client import HTTPConnection

from cloudevents.core.bindings import http, kafka
from cloudevents.core.v1.event import CloudEvent
from confluent_kafka import Consumer, Producer, TopicPartition

STRUCTURED = "application/cloudevents+json"
BATCH = "application/cloudevents-batch+json"


def event(data, **attributes):
    time = datetime(2027, 1, 1, 12, 30, 0, 123456, tzinfo=UTC)
    return CloudEvent({"id": "1", "source": "/shop", "type": "order.paid", "time": time, **attributes}, data)


EVENTS = [
    event({"total": 12345678901234567890, "name": "Zoë"}, datacontenttype="application/json", partitionkey="ada"),
    event("100 % text", datacontenttype="text/plain; charset=utf-8", subject='Euro € "and" 100 %'),
    event(b"\xff\x00\xfe", datacontenttype="application/octet-stream", traceparent="00-0af7-b7ad-01"),
    event(None),
]


def check(received, sent):
    assert received.get_attributes() == sent.get_attributes(), (received.get_attributes(), sent.get_attributes())
    assert received.get_data() == sent.get_data(), (received.get_data(), sent.get_data())


def call(connection, method, path, message):
    connection.request(method, path, message.body, message.headers)
    response = connection.getresponse()
    body = response.read()
    assert response.status == 200, (path, body)
    return http.HTTPMessage(dict(response.getheaders()), body)


def from_http_to_kafka(connection, bootstrap):
    batch = b"[" + b",".join(http.to_structured_event(sent).body for sent in EVENTS) + b"]"
    messages = [convert(sent) for convert in (http.to_binary_event, http.to_structured_event) for sent in EVENTS]
    messages.append(http.HTTPMessage({"content-type": BATCH}, batch))
    for mode in ("binary", "structured"):
        for message in messages:
            call(connection, "POST", f"/topics/from-http/events?mode={mode}", message)

    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": "events"})
    consumer.assign([TopicPartition("from-http", 0, 0)])
    count = 0
    for read in (kafka.from_binary_event, kafka.from_structured_event):
        for sent in EVENTS * 3:
            record = consumer.poll(60)
            check(read(kafka.KafkaMessage(dict(record.headers()), record.key(), record.value())), sent)
            assert record.key() == (b"ada" if sent.get_extension("partitionkey") else None)
            count += 1
    consumer.close()
    return count


def from_kafka_to_http(connection, bootstrap):
    producer = Producer({"bootstrap.servers": bootstrap})
    for convert in (kafka.to_binary_event, kafka.to_structured_event):
        for message in map(convert, EVENTS):
            producer.produce("from-kafka", message.value, message.key, headers=message.headers)
    assert producer.flush(60) == 0

    def get(path, accepted):
        path = f"/topics/from-kafka/partitions/0/events{path}"
        return call(connection, "GET", path, http.HTTPMessage({"accept": accepted}, b""))

    batch = json.loads(get("", BATCH).body)
    for offset, (in_batch, sent) in enumerate(zip(batch, EVENTS * 2, strict=True)):
        check(http.from_binary_event(get(f"/{offset}", "*/*")), sent)
        check(http.from_structured_event(get(f"/{offset}", STRUCTURED)), sent)
        check(http.from_structured_event(http.HTTPMessage({}, json.dumps(in_batch).encode())), sent)
    return len(batch)


def main():
    connection = HTTPConnection(sys.argv[1])
    to_kafka = from_http_to_kafka(connection, sys.argv[2])
    to_http = from_kafka_to_http(connection, sys.argv[2])
    print(f"{to_kafka} events to Kafka, {to_http} events in 3 modes to HTTP")


if __name__ == "__main__":
    main()
