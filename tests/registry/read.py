"""Prints the committed messages of a topic as Confluent's deserializers read them: read.py BROKERS REGISTRY_URL TOPIC"""

import json
import sys

from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer,
    KafkaError,
    KafkaException,
    TopicPartition,
)
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer
from confluent_kafka.serialization import MessageField, SerializationContext

# The subject is TOPIC-value. Without this, the client first calls an API that only Confluent's own registry has.
SUBJECTS = {"subject.name.strategy.type": "TOPIC"}


def messages(brokers, topic):
    """Returns the key and the raw value of each message that the topic has now."""
    consumer = Consumer({
        "bootstrap.servers": brokers, "group.id": "reader", "enable.auto.commit": False,
        "enable.partition.eof": True, "isolation.level": "read_committed", "fetch.wait.max.ms": 20,
    })
    try:
        unread = set(consumer.list_topics(timeout=60).topics[topic].partitions)
        consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in unread])
        found = []
        while unread:
            message = consumer.poll(60)
            if message is None:
                raise TimeoutError(f"cannot read {topic}")
            if message.error() is None:
                found.append((message.key().decode(), message.value()))
            elif message.error().code() == KafkaError._PARTITION_EOF:
                unread.discard(message.partition())
            else:
                raise KafkaException(message.error())
        return found
    finally:
        consumer.close()


def read(brokers, url, topic, reader_version=None):
    """Returns each key with its value, in the writer's schema or in the given version of the subject."""
    registry = SchemaRegistryClient({"url": url})
    subject = f"{topic}-value"
    reader = registry.get_version(subject, reader_version).schema.schema_str if reader_version else None
    if registry.get_latest_version(subject).schema.schema_type == "JSON":
        deserialize = JSONDeserializer(reader, schema_registry_client=registry, conf=SUBJECTS)
    else:
        deserialize = AvroDeserializer(registry, reader, conf=SUBJECTS)
    context = SerializationContext(topic, MessageField.VALUE)
    return [(key, deserialize(value, context)) for key, value in messages(brokers, topic)]


if __name__ == "__main__":
    for key, value in read(*sys.argv[1:4]):
        print(key, json.dumps(value, default=str, ensure_ascii=False))
