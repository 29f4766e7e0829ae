"""confluent-kafka: librdkafka for Python. Runs with Debian's version and with a current one."""
from confluent_kafka import (
    OFFSET_BEGINNING,
    OFFSET_END,
    Consumer,
    KafkaError,
    KafkaException,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, ConfigResource, NewPartitions, NewTopic

from calls import Membership, describe, encode, print_end, run
from confluent_transactions import copy, transact  # run() finds them among the globals

SECONDS_MAX = 30
LOGIN = {}


def log_in(settings):
    LOGIN.clear()
    LOGIN.update(settings)


def produce(broker, topic, messages, codecs, is_idempotent):
    for codec in codecs:
        send(broker, topic, messages, codec, is_idempotent)


def send(broker, topic, messages, codec, is_idempotent):
    config = {
        **LOGIN,
        "bootstrap.servers": broker,
        "compression.codec": codec,
        # Else it waits for seconds when connections fail again and again.
        "reconnect.backoff.max.ms": 100,
        "retry.backoff.ms": 10,
    }
    if is_idempotent:
        config.update({"enable.idempotence": True, "batch.num.messages": 1})
    producer = Producer(config)
    errors = []

    def on_delivery(error, _):
        if error is not None:
            errors.append(error)

    for message in messages:
        producer.produce(
            topic,
            value=encode(message["value"]),
            key=encode(message["key"]),
            headers=message["headers"],
            on_delivery=on_delivery,
        )
    producer.flush()
    if errors:
        raise KafkaException(errors[0])


def consume(broker, topic, count, start, fetch_wait_ms):
    consumer = Consumer(
        {
            **LOGIN,
            "bootstrap.servers": broker,
            "group.id": "none",
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            "fetch.wait.max.ms": fetch_wait_ms,
        }
    )
    partitions = consumer.list_topics(topic, SECONDS_MAX).topics[topic].partitions
    if "time" in start:
        times = [TopicPartition(topic, partition, start["time"]) for partition in partitions]
        places = consumer.offsets_for_times(times, SECONDS_MAX)
    else:
        offset = start["offset"]
        offset = {"beginning": OFFSET_BEGINNING, "end": OFFSET_END}.get(offset, offset)
        places = [TopicPartition(topic, partition, offset) for partition in partitions]
    consumer.assign(places)
    received = []
    while len(received) < count:
        message = consumer.poll(SECONDS_MAX)
        if message is None:
            continue
        if message.error() is None:
            _, timestamp = message.timestamp()
            place = message.partition(), message.offset(), timestamp
            received.append(describe(*place, message.key(), message.value(), message.headers()))
        elif message.error().code() == KafkaError._PARTITION_EOF:
            print_end()
        else:
            raise KafkaException(message.error())
    consumer.close()
    return received


def join(broker, topic, group, session_ms, heartbeat_ms, fetch_wait_ms):
    times = {"session.timeout.ms": session_ms, "heartbeat.interval.ms": heartbeat_ms}
    be_member(broker, topic, group, fetch_wait_ms, times)


def join_consumer_group(broker, topic, group, fetch_wait_ms):
    be_member(broker, topic, group, fetch_wait_ms, {"group.protocol": "consumer"})


def be_member(broker, topic, group, fetch_wait_ms, protocol):
    membership = Membership()
    consumer = Consumer(
        {
            "bootstrap.servers": broker,
            "group.id": group,
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
            "fetch.wait.max.ms": fetch_wait_ms,
            **protocol,
        }
    )
    # With the consumer protocol, the callbacks get only the partitions that move.
    owned = {}

    def add(_, places):
        owned.update({place.partition: place for place in places})
        membership.print_assigned(owned.values())

    def remove(_, places):
        for place in places:
            owned.pop(place.partition, None)
        membership.print_assigned(owned.values())

    consumer.subscribe([topic], on_assign=add, on_revoke=remove)
    while membership.is_active:
        message = consumer.poll(0.1)
        if message is not None and message.error() is None:
            membership.print_message(message.partition(), message.offset(), message.value())
            consumer.commit(message=message, asynchronous=False)
    consumer.close()


def connect(broker):
    return AdminClient({"bootstrap.servers": broker})


def administer(broker, use):
    # Without a name it would end before its calls do.
    client = connect(broker)
    [future] = use(client).values()
    return future.result(SECONDS_MAX)


def count_partitions(broker, topic):
    return len(connect(broker).list_topics(topic, SECONDS_MAX).topics[topic].partitions)


def create_topic(broker, topic, partitions, configs):
    wanted = NewTopic(topic, num_partitions=partitions, replication_factor=1, config=configs)
    administer(broker, lambda client: client.create_topics([wanted]))


def enlarge_topic(broker, topic, partitions):
    wanted = NewPartitions(topic, partitions)
    administer(broker, lambda client: client.create_partitions([wanted]))


def delete_topic(broker, topic):
    administer(broker, lambda client: client.delete_topics([topic]))


def get_config(broker, topic, name):
    wanted = ConfigResource("topic", topic)
    return administer(broker, lambda client: client.describe_configs([wanted]))[name].value


def set_config(broker, topic, name, value):
    changed = ConfigResource("topic", topic, set_config={name: value})
    administer(broker, lambda client: client.alter_configs([changed]))


def list_groups(broker):
    return [group.id for group in connect(broker).list_groups(timeout=SECONDS_MAX)]


def describe_group(broker, group):
    [found] = connect(broker).list_groups(group, SECONDS_MAX)
    return {"state": found.state.lower(), "members": len(found.members)}


def describe_consumer_group(broker, group):
    found = administer(broker, lambda client: client.describe_consumer_groups([group]))
    return {"state": found.state.name.lower(), "members": len(found.members)}


def delete_group(broker, group):
    administer(broker, lambda client: client.delete_consumer_groups([group]))


run(globals())
