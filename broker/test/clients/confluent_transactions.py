"""The calls of confluent_client.py for transactions. client.ts describes them."""
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

SECONDS_MAX = 60


def producer_of(broker, transactional_id):
    producer = Producer({"bootstrap.servers": broker, "transactional.id": transactional_id})
    producer.init_transactions(SECONDS_MAX)
    return producer


def send(producer, topic, value):
    # Without this request, the producer looks for a new topic only after a second.
    producer.list_topics(topic, SECONDS_MAX)
    producer.produce(topic, value)
    producer.flush()


def end(producer, commits):
    (producer.commit_transaction if commits else producer.abort_transaction)(SECONDS_MAX)


def transact(broker, topic, steps):
    producers = {}
    try:
        for name, action, *text in steps:
            if action == "init":
                producers[name] = producer_of(broker, *text)
            elif action == "begin":
                producers[name].begin_transaction()
            elif action == "send":
                send(producers[name], topic, *text)
            else:
                end(producers[name], action == "commit")
    except KafkaException as error:
        return str(error)
    return ""


def copy(broker, source, target, commits):
    consumer = Consumer(
        {
            "bootstrap.servers": broker,
            "group.id": source,
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
        }
    )
    consumer.subscribe([source])
    message = consumer.poll(SECONDS_MAX)
    if message.error() is not None:
        raise KafkaException(message.error())
    producer = producer_of(broker, target)
    producer.begin_transaction()
    send(producer, target, message.value())
    offsets = [TopicPartition(source, message.partition(), message.offset() + 1)]
    producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata(), SECONDS_MAX)
    end(producer, commits)
    consumer.close()
