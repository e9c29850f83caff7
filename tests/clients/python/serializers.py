"""Confluent's serializers in all three formats: serializers.py REGISTRY write|read.

`write` prints a line `TOPIC HEX` for each record. `read` takes such lines, and prints each topic with its record in JSON.
See tests/suites/registry/serializers.rs.
"""

import json
import sys

from confluent_kafka.schema_registry import (
    Schema,
    SchemaReference,
    SchemaRegistryClient,
    header_schema_id_serializer,
)
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import (
    ProtobufDeserializer,
    ProtobufSerializer,
)
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import (
    descriptor_pb2,
    descriptor_pool,
    json_format,
    message_factory,
    text_format,
    timestamp_pb2,
)

ORDER = {"id": 7, "customer": {"name": "Zoë"}, "tags": {"a": "b"}}

AVRO_CUSTOMER = {"type": "record", "name": "shop.Customer", "fields": [{"name": "name", "type": "string"}]}
AVRO_ORDER = {
    "type": "record",
    "name": "shop.Order",
    "fields": [
        {"name": "id", "type": "int"},
        {"name": "customer", "type": "shop.Customer"},
        {"name": "tags", "type": {"type": "map", "values": "string"}},
    ],
}
JSON_CUSTOMER = {"type": "object", "properties": {"name": {"type": "string"}}}
JSON_ORDER = {
    "title": "Order",
    "type": "object",
    "properties": {"id": {"type": "integer"}, "customer": {"$ref": "customer.json"}, "tags": {"type": "object"}},
}
PROTO_CUSTOMER = """
    name: "shop/customer.proto" package: "shop" syntax: "proto3"
    message_type { name: "Customer" field { name: "name" number: 1 label: LABEL_OPTIONAL type: TYPE_STRING } }
"""
PROTO_ORDER = """
    name: "shop/order.proto" package: "shop" syntax: "proto3"
    dependency: "shop/customer.proto" dependency: "google/protobuf/timestamp.proto"
    message_type { name: "Unused" }
    message_type {
      name: "Order"
      field { name: "id" number: 1 label: LABEL_OPTIONAL type: TYPE_INT32 }
      field { name: "customer" number: 2 label: LABEL_OPTIONAL type: TYPE_MESSAGE type_name: ".shop.Customer" }
      field { name: "tags" number: 3 label: LABEL_REPEATED type: TYPE_MESSAGE type_name: ".shop.Order.TagsEntry" }
      field { name: "at" number: 4 label: LABEL_OPTIONAL type: TYPE_MESSAGE type_name: ".google.protobuf.Timestamp" }
      nested_type {
        name: "TagsEntry" options { map_entry: true }
        field { name: "key" number: 1 label: LABEL_OPTIONAL type: TYPE_STRING }
        field { name: "value" number: 2 label: LABEL_OPTIONAL type: TYPE_STRING }
      }
    }
"""


def order_class():
    pool = descriptor_pool.DescriptorPool()
    pool.AddSerializedFile(timestamp_pb2.DESCRIPTOR.serialized_pb)
    for text in [PROTO_CUSTOMER, PROTO_ORDER]:
        pool.AddSerializedFile(text_format.Parse(text, descriptor_pb2.FileDescriptorProto()).SerializeToString())
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Order"))


Order = order_class()


def new_client():
    return SchemaRegistryClient({"url": sys.argv[1]})


def referring(kind, order, name, customer):
    subject = f"customer-{kind}"
    new_client().register_schema(subject, Schema(json.dumps(customer), kind))
    return Schema(json.dumps(order), kind, [SchemaReference(name, subject, 1)])


def serialize(kind, settings, context):
    if kind == "avro":
        schema = referring("AVRO", AVRO_ORDER, "shop.Customer", AVRO_CUSTOMER)
        return AvroSerializer(new_client(), schema, conf=settings)(ORDER, context)
    if kind == "json":
        schema = referring("JSON", JSON_ORDER, "customer.json", JSON_CUSTOMER)
        return JSONSerializer(schema, new_client(), conf=settings)(ORDER, context)
    return ProtobufSerializer(Order, new_client(), conf=settings)(json_format.ParseDict(ORDER, Order()), context)


def deserialize(data, context):
    if context.topic.endswith("avro"):
        return AvroDeserializer(new_client())(data, context)
    if context.topic.endswith("json"):
        return JSONDeserializer(None, schema_registry_client=new_client())(data, context)
    return json_format.MessageToDict(ProtobufDeserializer(Order, schema_registry_client=new_client())(data, context))


def write():
    for kind in ["avro", "json", "protobuf"]:
        context = SerializationContext(f"python-{kind}", MessageField.VALUE, [])
        data = serialize(kind, {}, context)
        for settings in [{}, {"use.latest.version": True}, {"normalize.schemas": True}]:
            assert serialize(kind, {"auto.register.schemas": False} | settings, context) == data, settings
        with_header = serialize(kind, {"schema.id.serializer": header_schema_id_serializer}, context)
        assert context.headers and deserialize(with_header, context) == ORDER
        print(context.topic, data.hex())


def read():
    for line in sys.stdin:
        topic, data = line.split()
        print(topic, json.dumps(deserialize(bytes.fromhex(data), SerializationContext(topic, MessageField.VALUE))))


{"write": write, "read": read}[sys.argv[2]]()
