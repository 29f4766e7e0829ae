"""
For restarts.test.ts: for each line of stdin, one AdminClient calls the controller and a coordinator.

librdkafka 2.16 keeps a group's coordinator until it was unused for metadata.max.age.ms, whatever a
broker answers (rdkafka_coord.c). So with the default, restarts break it, also those of Apache Kafka:
 - Calls to a former coordinator get NOT_COORDINATOR again and again.
 - Calls to a broker that has left Metadata time out and send nothing, also when it is back. So do
   all calls to a coordinator after every broker was down.
A broker must not wake such a client by closing its connection, as it does with producers: if a call
has timed out before, an assertion of librdkafka ends the process.
"""
import sys
import time

from confluent_kafka import ConsumerGroupTopicPartitions, KafkaException, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

# The client looks for old coordinators once in a second.
PAUSE_SECONDS = 2.1
PATIENT = {"request_timeout": 100}
brokers, group = sys.argv[1:]
admin = AdminClient(
    {"bootstrap.servers": brokers, "reconnect.backoff.max.ms": 500, "metadata.max.age.ms": 1000}
)


def offset_in(futures):
    [partition] = futures[group].result().topic_partitions
    if partition.error is not None:
        raise KafkaException(partition.error)
    return partition.offset


def call_all(offset):
    """Returns the offset as the coordinator has stored it."""
    admin.list_topics("from", PATIENT["request_timeout"])
    admin.create_topics([NewTopic("new", 1)], validate_only=True, **PATIENT)["new"].result()
    offsets = [ConsumerGroupTopicPartitions(group, [TopicPartition("from", 0, offset)])]
    offset_in(admin.alter_consumer_group_offsets(offsets, **PATIENT))
    admin.describe_consumer_groups([group], **PATIENT)[group].result()
    asked = [ConsumerGroupTopicPartitions(group)]
    stored = offset_in(admin.list_consumer_group_offsets(asked, **PATIENT))
    admin.delete_consumer_groups([group], **PATIENT)[group].result()
    return stored


for line in sys.stdin:
    while True:
        time.sleep(PAUSE_SECONDS)
        try:
            print(call_all(int(line)), flush=True)
            break
        except KafkaException as error:
            # A shard may still be on its way to its usual leader.
            print(error, file=sys.stderr, flush=True)
