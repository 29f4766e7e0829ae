"""librdkafka, for driver.ts."""
import os
import sys
import threading

from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition

COMMON = {
    'topic.metadata.refresh.interval.ms': 300,
    'metadata.max.age.ms': 900_000,
    'reconnect.backoff.max.ms': 1000,
}
producers = {}
closed = set()


def say(*words):
    os.write(1, (' '.join(map(str, words)) + '\n').encode())


def new_consumer(servers):
    return Consumer({
        **COMMON, 'bootstrap.servers': servers, 'group.id': 'unused', 'check.crcs': True,
        'enable.auto.commit': False, 'auto.offset.reset': 'earliest',
    })


def run_producer(name, servers, topic, timeout_ms):
    producer = producers[name] = Producer({
        **COMMON, 'bootstrap.servers': servers,
        'enable.idempotence': True, 'message.timeout.ms': int(timeout_ms),
    })
    producer.list_topics(topic, 60)
    say(name, 'ready')
    while name not in closed:
        try:
            producer.poll(0.2)
        except Exception as error:
            say(name, 'fatal', error.__cause__ or error)
    del producers[name]


def send(name, topic, partition, value):
    def report(error, message):
        if error:
            say(name, 'fail', value, error.name())
        else:
            say(name, 'ok', value, -1 if message.offset() is None else message.offset())

    try:
        producers[name].produce(topic, value, partition=int(partition), on_delivery=report)
    except Exception as error:
        say(name, 'fatal', error)


def follow(name, servers, topic, partitions):
    consumer = new_consumer(servers)
    consumer.assign([TopicPartition(topic, p, OFFSET_BEGINNING) for p in range(int(partitions))])
    while name not in closed:
        record = consumer.poll(0.2)
        if record is not None and not record.error():
            place = record.partition(), record.offset(), record.timestamp()[1]
            say(name, 'record', record.value().decode(), *place)
    consumer.close()


def search(name, servers, topic, timestamp):
    consumer = new_consumer(servers)
    [found] = consumer.offsets_for_times([TopicPartition(topic, 0, int(timestamp))], 60)
    say(name, 'offset', found.offset)
    consumer.close()


for line in sys.stdin:
    name, verb, *words = line.split()
    if verb == 'send':
        send(name, *words)
    elif verb == 'close':
        closed.add(name)
    else:
        target = {'open': run_producer, 'follow': follow, 'search': search}[verb]
        threading.Thread(target=target, args=(name, *words)).start()
os._exit(0)
