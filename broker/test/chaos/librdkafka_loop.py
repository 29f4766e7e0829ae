"""librdkafka as a member of a loop. programs.ts says what it does."""
import faulthandler
import itertools
import random
import sys
import threading
import time
from functools import partial

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from telling import CLASSIC_SESSION, IS_CLASSIC, SETTINGS, log, now, tell

NAME, INPUT, GROUP = SETTINGS["name"], SETTINGS["input"], SETTINGS["group"]
# Seconds after which a call is given up.
PATIENCE = 20
COMMON = {
    "bootstrap.servers": ",".join(SETTINGS["brokers"]),
    "reconnect.backoff.max.ms": 1000,
    "socket.timeout.ms": SETTINGS["timeoutMs"] - 1000,
    "error_cb": log,
}
WRITING = {
    "transactional.id": SETTINGS["transactionalId"],
    "transaction.timeout.ms": SETTINGS["timeoutMs"],
}
READING = {
    "group.id": GROUP,
    "group.protocol": SETTINGS["groupProtocol"],
    "isolation.level": "read_committed",
    "auto.offset.reset": "earliest",
    "enable.auto.commit": False,
    "max.poll.interval.ms": 20000,
    "fetch.wait.max.ms": 1000,
    **CLASSIC_SESSION,
}

ending = threading.Event()
transactions = itertools.count()


def on_delivery(write, error, message):
    if error is None:
        write["offset"] = message.offset()


def dawdle():
    time.sleep(random.random() * SETTINGS["intervalMs"] / 1000)


class Loop:
    """Works until the first error. New clients then go on from the committed offsets."""

    def __init__(self):
        self.producer = Producer({**COMMON, **WRITING})
        self.consumer = Consumer({**COMMON, **READING})
        self.inputs = []
        # The last offset that was taken from each partition since it was assigned.
        self.taken = {}
        self.membership = None

    def work(self):
        try:
            self.producer.init_transactions(PATIENCE)
            self.consumer.subscribe([INPUT], on_assign=self.on_assign, on_revoke=self.on_revoke)
            while not ending.is_set():
                # The log tells which call of a member that is stuck does not return.
                faulthandler.dump_traceback_later(5 * PATIENCE)
                self.poll()
                while self.inputs:
                    self.transact()
        except KafkaException as error:
            log(error)
        except SystemError as error:
            # The binding wraps a fatal error that it meets between two callbacks.
            if not isinstance(error.__cause__, KafkaException):
                raise
            log(error.__cause__)
        self.consumer.close()

    def on_assign(self, consumer, _):
        # A classic member that has lost its session forgets its id, and would pass as no member.
        self.membership = consumer.consumer_group_metadata()

    def on_revoke(self, _, places):
        for place in places:
            self.taken.pop(place.partition, None)
        self.inputs = [message for message in self.inputs if message.partition() in self.taken]

    def poll(self):
        start, seconds = now(), 0.5
        while (message := self.consumer.poll(seconds)) is not None:
            seconds = 0
            if message.error() is not None:
                if message.error().fatal():
                    raise KafkaException(message.error())
                log(message.error())
                continue
            partition, offset = message.partition(), message.offset()
            place = dict(client=NAME, group=GROUP, topic=INPUT, partition=partition)
            tell("poll", start, **place, records=[[offset, message.value().decode()]], mayJump=True)
            # librdkafka may read again from the first record of a new leader.
            if offset > self.taken.get(partition, -1):
                self.taken[partition] = offset
                self.inputs.append(message)

    def transact(self):
        """The inputs of an aborted transaction stay for the next one."""
        producer, start, number = self.producer, now(), next(transactions)
        about = dict(client=NAME, transaction=f"{NAME} {SETTINGS['life']} #{number}")
        producer.begin_transaction()
        writes, ends = [], {}
        for message, topic in itertools.product(self.inputs, SETTINGS["outputs"]):
            key, partition = f"{about['transaction']}.{len(writes)}", message.partition()
            writes.append(dict(topic=topic, partition=partition, key=key, value=f"output sets {key}"))
            producer.produce(topic, "output", key, partition, partial(on_delivery, writes[-1]))
            ends[partition] = message.offset() + 1
        producer.flush(PATIENCE)
        if not all("offset" in write for write in writes):
            raise KafkaException("an output was not acknowledged")
        dawdle()
        membership = self.membership if IS_CLASSIC else self.consumer.consumer_group_metadata()
        places = [TopicPartition(INPUT, partition, end) for partition, end in ends.items()]
        producer.send_offsets_to_transaction(places, membership, PATIENCE)
        dawdle()
        if number == 0 or random.random() < 0.2:
            producer.abort_transaction(PATIENCE)
            tell("ended", start, **about, outcome="aborted")
            return
        reads = [message.value().decode() for message in self.inputs]
        offsets = [dict(topic=INPUT, partition=one.partition, offset=one.offset) for one in places]
        consumed = dict(group=GROUP, offsets=offsets)
        tell("commitAsked", start, **about, writes=writes, reads=reads, consumed=consumed)
        producer.commit_transaction(PATIENCE)
        tell("ended", start, **about, outcome="committed")
        self.inputs = []


def await_end():
    sys.stdin.read()
    ending.set()


threading.Thread(target=await_end, daemon=True).start()
while not ending.is_set():
    Loop().work()
