"""Twenty idempotent librdkafka producers, for librdkafka.test.ts. Each line of output is JSON.

They offer too much, then little until their backlog is gone, and then nothing. After a line of
input, a consumer reads all records back.
"""
import json
import struct
import sys
import time

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Producer, TopicPartition

SETTINGS = json.loads(sys.argv[1])
TOPIC, PARTITIONS, PRODUCERS = 'live', SETTINGS['partitions'], 20
VALUE_BYTES = 50_000
FILLER = bytes(VALUE_BYTES - 4)
COMMON = {'bootstrap.servers': SETTINGS['address'], 'log_level': 0}

counts = {'ackedBytes': 0, 'failed': 0, 'timeouts': 0, 'disconnects': 0, 'waitS': 0}
fatal = []
made = [0] * PARTITIONS
# By partition: the number and the offset of each acknowledged record.
acknowledged = [[] for _ in range(PARTITIONS)]


def say(**fields):
    print(json.dumps(fields), flush=True)


def on_error(error):
    counts['timeouts'] += error.code() == KafkaError._TIMED_OUT
    counts['disconnects'] += error.code() == KafkaError._TRANSPORT
    if error.fatal():
        fatal.append(error.str())


def send(producer, partition):
    number, made_at = made[partition], time.monotonic()

    def report(error, message):
        if error is not None:
            counts['failed'] += 1
            return
        counts['ackedBytes'] += VALUE_BYTES
        counts['waitS'] = max(counts['waitS'], round(time.monotonic() - made_at))
        acknowledged[partition].append((number, message.offset()))

    try:
        value = struct.pack('>i', number) + FILLER
        producer.produce(TOPIC, value, partition=partition, on_delivery=report)
        made[partition] += 1
    except BufferError:
        pass


class Crowd:
    def __init__(self):
        self.offers = 0
        self.producers = [
            Producer({
                **COMMON, 'error_cb': on_error, 'enable.idempotence': True,
                'message.timeout.ms': SETTINGS['expiryMs'], 'queue.buffering.max.kbytes': 16_384,
            })
            for _ in range(PRODUCERS)
        ]

    def backlog_bytes(self):
        return VALUE_BYTES * sum(len(producer) for producer in self.producers)

    def offer(self, phase, mbs, seconds):
        """Reports one period."""
        begun, offers = time.monotonic(), 0
        while time.monotonic() - begun < seconds:
            while offers < (time.monotonic() - begun) * mbs * 1e6 / VALUE_BYTES:
                send(self.producers[self.offers % PRODUCERS], self.offers % PARTITIONS)
                self.offers += 1
                offers += 1
            for producer in self.producers:
                producer.poll(0)
            time.sleep(0.05)
        seconds = time.monotonic() - begun
        say(phase=phase, seconds=seconds, backlogBytes=self.backlog_bytes(), **counts)
        counts.update(dict.fromkeys(counts, 0))


def read_all():
    """The numbers of each partition's records, by offset."""
    consumer = Consumer({
        **COMMON, 'group.id': 'unused', 'enable.auto.commit': False, 'check.crcs': True,
        'enable.partition.eof': True, 'queued.max.messages.kbytes': 262_144,
    })
    consumer.assign([TopicPartition(TOPIC, p, OFFSET_BEGINNING) for p in range(PARTITIONS)])
    logs, unread = [[] for _ in range(PARTITIONS)], set(range(PARTITIONS))
    while unread:
        record = consumer.poll(120)
        assert record is not None, f'{len(unread)} partitions give no records'
        if record.error() is None:
            log = logs[record.partition()]
            assert record.offset() == len(log), f'partition {record.partition()} skips an offset'
            log.append(struct.unpack_from('>i', record.value())[0])
        else:
            assert record.error().code() == KafkaError._PARTITION_EOF, record.error()
            unread.discard(record.partition())
    return logs


crowd = Crowd()
period = SETTINGS['periodS']
for _ in range(SETTINGS['overloadS'] // period):
    crowd.offer('overload', SETTINGS['offerMBs'], period)
for _ in range(SETTINGS['calmSMax'] // period):
    crowd.offer('calm', SETTINGS['calmMBs'], period)
    if crowd.backlog_bytes() <= SETTINGS['drainedBytes']:
        break
say(phase='end')
sys.stdin.readline()
unsent = sum(producer.flush(120) for producer in crowd.producers)
say(phase='read', logs=read_all(), acknowledged=acknowledged, unsent=unsent, fatal=fatal)
