"""kafka-python, which is written in Python alone."""
from kafka import (
    ConsumerRebalanceListener,
    KafkaAdminClient,
    KafkaConsumer,
    KafkaProducer,
    TopicPartition,
)
from kafka.admin import ConfigResource, ConfigResourceType, NewPartitions, NewTopic

from calls import Membership, describe, encode, print_end, run

SECONDS_MAX = 30
# By the names that librdkafka has for them.
SETTINGS = {
    "security.protocol": "security_protocol",
    "ssl.ca.location": "ssl_cafile",
    "ssl.key.location": "ssl_keyfile",
    "ssl.certificate.location": "ssl_certfile",
    "sasl.mechanisms": "sasl_mechanism",
    "sasl.username": "sasl_plain_username",
    "sasl.password": "sasl_plain_password",
}
LOGIN = {}


def log_in(settings):
    LOGIN.clear()
    LOGIN.update({SETTINGS[name]: value for name, value in settings.items()})


def produce(broker, topic, messages, codecs, _):
    for codec in codecs:
        send(broker, topic, messages, codec)


def send(broker, topic, messages, codec):
    compression_type = None if codec == "none" else codec
    producer = KafkaProducer(bootstrap_servers=broker, compression_type=compression_type, **LOGIN)
    sent = [
        producer.send(
            topic,
            value=encode(message["value"]),
            key=encode(message["key"]),
            headers=[(name, encode(text)) for name, text in message["headers"].items()],
        )
        for message in messages
    ]
    for future in sent:
        future.get(SECONDS_MAX)
    producer.close()


def consume(broker, topic, count, start, fetch_wait_ms):
    consumer = KafkaConsumer(
        bootstrap_servers=broker, enable_auto_commit=False, fetch_max_wait_ms=fetch_wait_ms, **LOGIN
    )
    places = [TopicPartition(topic, number) for number in consumer.partitions_for_topic(topic)]
    consumer.assign(places)
    if "time" in start:
        found = consumer.offsets_for_times({place: start["time"] for place in places})
        for place, first in found.items():
            consumer.seek(place, first.offset)
    elif start["offset"] == "beginning":
        consumer.seek_to_beginning()
    elif start["offset"] == "end":
        consumer.seek_to_end()
        for place in places:
            consumer.position(place)
        print_end()
    else:
        for place in places:
            consumer.seek(place, start["offset"])
    received = []
    while len(received) < count:
        for messages in consumer.poll(1000).values():
            for message in messages:
                place = message.partition, message.offset, message.timestamp
                received.append(describe(*place, message.key, message.value, message.headers))
    consumer.close()
    return received


class AssignmentListener(ConsumerRebalanceListener):
    def __init__(self, membership):
        self.membership = membership

    def on_partitions_revoked(self, revoked):
        pass

    def on_partitions_assigned(self, assigned):
        self.membership.print_assigned(assigned)


def join(broker, topic, group, session_ms, heartbeat_ms, fetch_wait_ms):
    membership = Membership()
    consumer = KafkaConsumer(
        bootstrap_servers=broker,
        group_id=group,
        auto_offset_reset="earliest",
        enable_auto_commit=False,
        session_timeout_ms=session_ms,
        heartbeat_interval_ms=heartbeat_ms,
        fetch_max_wait_ms=fetch_wait_ms,
    )
    consumer.subscribe([topic], listener=AssignmentListener(membership))
    while membership.is_active:
        batches = consumer.poll(100).values()
        for message in [message for messages in batches for message in messages]:
            membership.print_message(message.partition, message.offset, message.value)
        if batches:
            consumer.commit()
    consumer.close()


def administer(broker, use):
    client = KafkaAdminClient(bootstrap_servers=broker)
    try:
        return use(client)
    finally:
        client.close()


def count_partitions(broker, topic):
    [found] = administer(broker, lambda client: client.describe_topics([topic]))
    return len(found["partitions"])


def create_topic(broker, topic, partitions, configs):
    wanted = NewTopic(topic, partitions, 1, topic_configs=configs)
    administer(broker, lambda client: client.create_topics([wanted]))


def enlarge_topic(broker, topic, partitions):
    wanted = {topic: NewPartitions(partitions)}
    administer(broker, lambda client: client.create_partitions(wanted))


def delete_topic(broker, topic):
    administer(broker, lambda client: client.delete_topics([topic]))


def get_config(broker, topic, name):
    wanted = ConfigResource(ConfigResourceType.TOPIC, topic, {name: None})
    [answer] = administer(broker, lambda client: client.describe_configs([wanted]))
    [(*_, configs)] = answer.resources
    return {name: value for name, value, *_ in configs}[name]


def set_config(broker, topic, name, value):
    changed = ConfigResource(ConfigResourceType.TOPIC, topic, {name: value})
    administer(broker, lambda client: client.alter_configs([changed]))


def list_groups(broker):
    groups = administer(broker, lambda client: client.list_consumer_groups())
    return [group for group, _ in groups]


def describe_group(broker, group):
    [found] = administer(broker, lambda client: client.describe_consumer_groups([group]))
    return {"state": found.state.lower(), "members": len(found.members)}


def delete_group(broker, group):
    [(_, error)] = administer(broker, lambda client: client.delete_consumer_groups([group]))
    if error.errno != 0:
        raise error


run(globals())
