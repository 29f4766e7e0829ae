"""librdkafka in a chaos run. programs.ts says what it does."""
import itertools
import os
import random
import sys
import threading
import traceback
from collections import Counter
from functools import partial

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from telling import CLASSIC_SESSION, SETTINGS, log, now, tell

NAME, TOPIC, GROUP = SETTINGS["name"], SETTINGS["topic"], SETTINGS["group"]
# A producer waits while it has so many records under way.
UNDER_WAY_MAX = 200
# With so many records of a partition in flight, an idempotent librdkafka sends no further ones.
# It busy-waits if it has any, so this program holds them back until librdkafka can send them.
IDEMPOTENT_IN_FLIGHT_MAX = 5

ending = threading.Event()


def on_error(error):
    log(error)
    if error.fatal():
        os._exit(1)


COMMON = {
    "bootstrap.servers": ",".join(SETTINGS["brokers"]),
    "reconnect.backoff.max.ms": 1000,
    "socket.timeout.ms": 10000,
    "error_cb": on_error,
}


def tell_delivery(start, send, error, message):
    if error is not None:
        log(error)
        tell("send", start, **send, outcome="unknown")
    elif message.offset() is None or message.offset() < 0:
        tell("send", start, **send, outcome="done")
    else:
        tell("send", start, **send, outcome="done", offset=message.offset())


def produce(mode):
    client, is_idempotent = f"{NAME} {mode}", mode == "idempotent"
    # Without a timeout it never gives a record up, after which it would begin a new epoch.
    producer = Producer({**COMMON, "enable.idempotence": is_idempotent, "message.timeout.ms": 0})
    sequences = itertools.count()
    # The numbers of records by partition: not yet given to librdkafka, and not yet delivered by it.
    held, in_flight = Counter(), Counter()

    def on_delivery(start, send, error, message):
        in_flight[send["partition"]] -= 1
        tell_delivery(start, send, error, message)

    def hand_over(partition):
        for _ in range(held.pop(partition)):
            sequence = next(sequences)
            value = f"{client} {sequence}"
            send = dict(client=client, mode=mode, partition=partition, sequence=sequence, value=value)
            callback = partial(on_delivery, now(), send)
            producer.produce(TOPIC, value.encode(), partition=partition, on_delivery=callback)
            in_flight[partition] += 1

    while not ending.is_set():
        if len(producer) + sum(held.values()) < UNDER_WAY_MAX:
            held[random.randrange(SETTINGS["partitions"])] += random.randint(1, 4)
        send_at = now() + SETTINGS["sendIntervalMs"]
        while (left_ms := send_at - now()) > 1:
            for partition in list(held):
                if not is_idempotent or in_flight[partition] < IDEMPOTENT_IN_FLIGHT_MAX:
                    hand_over(partition)
            producer.poll(left_ms / 1000)
    for partition in list(held):
        hand_over(partition)
    producer.flush()


def commit(consumer, client, partition, offset):
    start, outcome = now(), "unknown"
    try:
        place = TopicPartition(TOPIC, partition, offset)
        [answer] = consumer.commit(offsets=[place], asynchronous=False)
        if answer.error is None:
            outcome = "done"
    except KafkaException as error:
        log(error)
    place = dict(client=client, group=GROUP, partition=partition)
    tell("commit", start, **place, offset=offset, outcome=outcome)


class EpochStarts:
    """
    librdkafka may go back to the first record of a new leader. It asks where the old leader's epoch
    ends, reads on meanwhile, and takes the right answer for a truncation of what it has just read.
    """

    def __init__(self):
        self.last = {}
        self.starts = set()

    def is_read_again(self, message):
        partition, offset, epoch = message.partition(), message.offset(), message.leader_epoch()
        last_offset, last_epoch = self.last.get(partition, (-1, epoch))
        self.last[partition] = (offset, epoch)
        if offset > last_offset and epoch != last_epoch:
            self.starts.add((partition, offset))
        return offset <= last_offset and (partition, offset) in self.starts


def consume(client):
    """One life of a member."""
    consumer = Consumer(
        {
            **COMMON,
            "group.id": GROUP,
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
            "group.protocol": SETTINGS["groupProtocol"],
            **CLASSIC_SESSION,
            "max.poll.interval.ms": 20000,
            "fetch.wait.max.ms": 1000,
        }
    )

    def on_assign(_, places):
        for place in places:
            tell("assign", now(), client=client, group=GROUP, partition=place.partition)

    consumer.subscribe([TOPIC], on_assign=on_assign)
    leave_at = now() + SETTINGS["memberLifeMs"] * (1 + random.random())
    commit_at = 0
    epoch_starts = EpochStarts()
    while not ending.is_set() and now() < leave_at:
        start = now()
        message = consumer.poll(0.5)
        if message is None:
            continue
        if message.error() is not None:
            on_error(message.error())
            continue
        partition, offset = message.partition(), message.offset()
        records = [[offset, message.value().decode()]]
        place = dict(client=client, group=GROUP, partition=partition)
        tell("poll", start, **place, records=records, mayJump=epoch_starts.is_read_again(message))
        if now() >= commit_at:
            commit(consumer, client, partition, offset + 1)
            commit_at = now() + SETTINGS["commitIntervalMs"]
    consumer.close()


def be_member(number):
    for life in itertools.count(1):
        if ending.is_set():
            return
        consume(f"{NAME} member {number}.{life}")


def fail(failure):
    traceback.print_exception(failure.exc_value)
    os._exit(1)


threading.excepthook = fail
JOBS = [(produce, "idempotent"), (produce, "retrying"), (be_member, 1), (be_member, 2)]
for job, argument in JOBS:
    threading.Thread(target=job, args=[argument]).start()
sys.stdin.read()
ending.set()
