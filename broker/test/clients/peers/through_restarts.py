"""For restarts.test.ts: copies one record of `from` to `to` for each line of stdin."""
import sys

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

SECONDS_MAX = 100
brokers, group, transactional_id = sys.argv[1:]
common = {"bootstrap.servers": brokers, "reconnect.backoff.max.ms": 500}
consumer = Consumer(
    {**common, "group.id": group, "auto.offset.reset": "earliest", "enable.auto.commit": False}
)
producer = Producer({**common, "transactional.id": transactional_id})
producer.init_transactions(SECONDS_MAX)
for _ in sys.stdin:
    # Each assignment asks the coordinator that the consumer knows for the group's offset.
    consumer.assign([TopicPartition("from", 0)])
    message = consumer.poll(SECONDS_MAX)
    if message.error() is not None:
        raise KafkaException(message.error())
    consumer.unassign()
    producer.begin_transaction()
    producer.produce("to", message.value())
    producer.flush()
    offsets = [TopicPartition("from", 0, message.offset() + 1)]
    producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata(), SECONDS_MAX)
    producer.commit_transaction(SECONDS_MAX)
    print(message.value().decode(), flush=True)
