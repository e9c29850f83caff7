// Confluent's serializers in all three formats: serializers.js REGISTRY write|read, as python/serializers.py.

import { readFileSync } from "node:fs";
import { createRequire } from "node:module";

// The package is CommonJS, and must see the same copy of the Protobuf runtime.
const require = createRequire(import.meta.url);
const confluent = require("@confluentinc/schemaregistry");
const { create, createFileRegistry, fromJson, toJson } = require("@bufbuild/protobuf");
const { FileDescriptorProtoSchema } = require("@bufbuild/protobuf/wkt");

const ORDER = { id: 7, customer: { name: "Zoë" }, tags: { a: "b" } };
const { VALUE } = confluent.SerdeType;

const client = () => new confluent.SchemaRegistryClient({ baseURLs: [process.argv[2]] });

function protobufFiles() {
  const field = (name, number, type, typeName, label = "LABEL_OPTIONAL") => ({ name, jsonName: name, number, type, typeName, label });
  const entry = {
    name: "TagsEntry",
    options: { mapEntry: true },
    field: [field("key", 1, "TYPE_STRING"), field("value", 2, "TYPE_STRING")],
  };
  const order = {
    name: "Order",
    nestedType: [entry],
    field: [
      field("id", 1, "TYPE_INT32"),
      field("customer", 2, "TYPE_MESSAGE", ".shop.Customer"),
      field("tags", 3, "TYPE_MESSAGE", ".shop.Order.TagsEntry", "LABEL_REPEATED"),
    ],
  };
  const customer = { name: "Customer", field: [field("name", 1, "TYPE_STRING")] };
  const file = { name: "order.proto", package: "shop", syntax: "proto3", messageType: [customer, order] };
  return createFileRegistry(fromJson(FileDescriptorProtoSchema, JSON.parse(JSON.stringify(file))), () => undefined);
}

function serialize(kind, settings) {
  const topic = `javascript-${kind}`;
  if (kind === "avro") {
    return new confluent.AvroSerializer(client(), VALUE, settings).serialize(topic, ORDER);
  }
  if (kind === "json") {
    return new confluent.JsonSerializer(client(), VALUE, settings).serialize(topic, ORDER);
  }
  const type = protobufFiles().getMessage("shop.Order");
  const serializer = new confluent.ProtobufSerializer(client(), VALUE, settings);
  serializer.registry.add(type);
  return serializer.serialize(topic, create(type, ORDER));
}

async function deserialize(topic, data) {
  if (topic.endsWith("avro")) {
    return new confluent.AvroDeserializer(client(), VALUE, {}).deserialize(topic, data);
  }
  if (topic.endsWith("json")) {
    return new confluent.JsonDeserializer(client(), VALUE, {}).deserialize(topic, data);
  }
  const type = protobufFiles().getMessage("shop.Order");
  const { id, customer, tags } = await new confluent.ProtobufDeserializer(client(), VALUE, {}).deserialize(topic, data);
  return toJson(type, create(type, { id, customer: { name: customer.name }, tags }));
}

if (process.argv[3] === "write") {
  for (const kind of ["avro", "json", "protobuf"]) {
    const data = await serialize(kind, { autoRegisterSchemas: true });
    for (const settings of [{}, { useLatestVersion: true }]) {
      if (!data.equals(await serialize(kind, settings))) {
        throw new Error(`${kind} has another id with ${JSON.stringify(settings)}`);
      }
    }
    console.log(`javascript-${kind}`, data.toString("hex"));
  }
} else {
  for (const line of readFileSync(0, "utf8").trim().split("\n")) {
    const [topic, data] = line.split(" ");
    console.log(topic, JSON.stringify(await deserialize(topic, Buffer.from(data, "hex"))));
  }
}
