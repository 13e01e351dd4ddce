"""Confluent's serializers for Avro, JSON Schema and Protobuf: records are written with a first schema, then with a second one, and
read again. Prints `format<TAB>records` for each format and place of the schema's id."""

import sys

from confluent_kafka import Consumer, Producer
from confluent_kafka.schema_registry import (
    Schema,
    SchemaRegistryClient,
    header_schema_id_serializer,
    prefix_schema_id_serializer,
)
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.error import SchemaRegistryError
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

import json

RECORDS = 100
PLACES = {"prefix": prefix_schema_id_serializer, "header": header_schema_id_serializer}


def avro_schema(fields):
    own = [{"name": "number", "type": "int"}, {"name": "item", "type": "string"}]
    more = [{"name": name, "type": "string", "default": "none"} for name in fields]
    return json.dumps({"type": "record", "name": "Order", "namespace": "shop", "fields": own + more})


def json_schema(fields):
    properties = {"number": {"type": "integer"}, "item": {"type": "string"}, **{name: {"type": "string"} for name in fields}}
    return json.dumps(
        {"title": "Order", "type": "object", "properties": properties, "additionalProperties": False}
    )


def protobuf_type(fields, pool_name):
    file = descriptor_pb2.FileDescriptorProto(name=f"{pool_name}.proto", package="shop", syntax="proto3")
    message = file.message_type.add(name="Order")
    types = [("number", descriptor_pb2.FieldDescriptorProto.TYPE_INT32)]
    types += [("item", descriptor_pb2.FieldDescriptorProto.TYPE_STRING)]
    types += [(name, descriptor_pb2.FieldDescriptorProto.TYPE_STRING) for name in fields]
    for number, (name, kind) in enumerate(types, 1):
        message.field.add(name=name, number=number, type=kind, label=descriptor_pb2.FieldDescriptorProto.LABEL_OPTIONAL)
    pool = descriptor_pool.DescriptorPool()
    pool.Add(file)
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Order"))


def serializers(registry, name, place, fields, version):
    """The serializer and a function that makes its values."""
    config = {"auto.register.schemas": True, "schema.id.serializer": PLACES[place]}
    if name == "avro":
        return AvroSerializer(registry, avro_schema(fields), conf=config), lambda value: value
    if name == "json":
        return JSONSerializer(json_schema(fields), registry, conf=config), lambda value: value
    order = protobuf_type(fields, f"order{version}")
    config["use.deprecated.format"] = False
    return ProtobufSerializer(order, registry, conf=config), lambda value: order(**value)


def deserializer(registry, name):
    if name == "avro":
        return AvroDeserializer(registry), lambda value: value["number"]
    if name == "json":
        return JSONDeserializer(None, schema_registry_client=registry), lambda value: value["number"]
    order = protobuf_type(["note"], "reader")
    return ProtobufDeserializer(order, {"use.deprecated.format": False}, registry), lambda value: value.number


def round_trip(broker, url, name, place):
    # The reader is another application: clients keep what they have registered in the form in which it was returned.
    registry, readers = SchemaRegistryClient({"url": url}), SchemaRegistryClient({"url": url})
    topic = f"schemas-{name}-{place}"
    producer = Producer({"bootstrap.servers": broker})
    for version, fields in enumerate([[], ["note"]], 1):
        serialize, value = serializers(registry, name, place, fields, version)
        for number in range(RECORDS // 2 * (version - 1), RECORDS // 2 * version):
            headers = []
            context = SerializationContext(topic, MessageField.VALUE, headers)
            record = {"number": number, "item": "a teapot", **{field: "x" for field in fields}}
            producer.produce(topic, serialize(value(record), context), headers=headers)
    producer.flush()
    consumer = Consumer(
        {"bootstrap.servers": broker, "group.id": topic, "auto.offset.reset": "earliest", "enable.auto.commit": False}
    )
    consumer.subscribe([topic])
    deserialize, number_of = deserializer(readers, name)
    seen = []
    while len(seen) < RECORDS:
        message = consumer.poll(30)
        assert message is not None and not message.error(), f"{topic}: {message and message.error()}"
        context = SerializationContext(topic, MessageField.VALUE, message.headers())
        seen.append(number_of(deserialize(message.value(), context)))
    consumer.close()
    assert sorted(seen) == list(range(RECORDS)), f"{topic}: {sorted(seen)}"
    versions = registry.get_versions(f"{topic}-value")
    assert versions == [1, 2], f"{topic}: {versions}"
    print(f"{name}\t{place}\t{len(seen)}")


def refused(registry):
    """A schema that cannot read older records is refused by the code that applications look for."""
    incompatible = Schema(avro_schema([]).replace('"int"', '"string"'), "AVRO")
    assert not registry.test_compatibility("schemas-avro-prefix-value", incompatible)
    try:
        registry.register_schema("schemas-avro-prefix-value", incompatible)
    except SchemaRegistryError as error:
        assert (error.http_status_code, error.error_code) == (409, 40901), error
        return
    raise AssertionError("an incompatible schema was registered")


def main(broker, url):
    registry = SchemaRegistryClient({"url": url})
    for name in ["avro", "json", "protobuf"]:
        for place in PLACES:
            round_trip(broker, url, name, place)
    refused(registry)


main(*sys.argv[1:])
