// Sarama. This program is built with a current version and with Debian's old one, so it uses only
// calls that both have. The tag `old` leaves transactions.go out.
package main

import (
	"errors"
	"strings"
	"sync"

	"github.com/IBM/sarama"

	. "waymark/clients/calls"
)

var codecs = map[string]sarama.CompressionCodec{
	"none":   sarama.CompressionNone,
	"gzip":   sarama.CompressionGZIP,
	"snappy": sarama.CompressionSnappy,
	"lz4":    sarama.CompressionLZ4,
	"zstd":   sarama.CompressionZSTD,
}

func main() {
	Serve(map[string]any{
		"produce":          produce,
		"consume":          consume,
		"join":             join,
		"count_partitions": countPartitions,
		"create_topic":     createTopic,
		"enlarge_topic":    enlargeTopic,
		"delete_topic":     deleteTopic,
		"get_config":       getConfig,
		"set_config":       setConfig,
		"list_groups":      listGroups,
		"describe_group":   describeGroup,
		"delete_group":     deleteGroup,
	})
}

func newConfig() *sarama.Config {
	config := sarama.NewConfig()
	// Sarama chooses the versions of its requests by this.
	config.Version = sarama.MaxVersion
	return withLogin(config)
}

func produce(broker, topic string, messages []Message, names []string, isIdempotent bool) {
	for _, name := range names {
		config := newConfig()
		config.Producer.Compression = codecs[name]
		config.Producer.Return.Successes = true
		config.Producer.RequiredAcks = sarama.WaitForAll
		config.Producer.Idempotent = isIdempotent
		config.Net.MaxOpenRequests = 1
		producer := Must(sarama.NewSyncProducer([]string{broker}, config))
		var request []*sarama.ProducerMessage
		for i, message := range messages {
			request = append(request, recordOf(topic, message))
			if isIdempotent || i == len(messages)-1 {
				send(producer, request)
				request = nil
			}
		}
		Check(producer.Close())
	}
}

func send(producer sarama.SyncProducer, request []*sarama.ProducerMessage) {
	err := producer.SendMessages(request)
	// The text of the whole list names no cause.
	var list sarama.ProducerErrors
	if errors.As(err, &list) {
		err = list[0]
	}
	Check(err)
}

func recordOf(topic string, message Message) *sarama.ProducerMessage {
	record := &sarama.ProducerMessage{
		Topic: topic,
		Key:   sarama.ByteEncoder(Encode(message.Key)),
		Value: sarama.ByteEncoder(Encode(message.Value)),
	}
	for name, text := range message.Headers {
		header := sarama.RecordHeader{Key: []byte(name), Value: []byte(text)}
		record.Headers = append(record.Headers, header)
	}
	return record
}

func consume(broker, topic string, count int, start Start, fetchWaitMs int) []Received {
	config := newConfig()
	config.Consumer.MaxWaitTime = Ms(fetchWaitMs)
	config.Consumer.IsolationLevel = sarama.ReadCommitted
	client := Must(sarama.NewClient([]string{broker}, config))
	defer client.Close()
	consumer := Must(sarama.NewConsumerFromClient(client))
	partitions := Must(client.Partitions(topic))

	// Side by side: one after the other, each would wait behind the fetches of those before it.
	readers := make([]sarama.PartitionConsumer, len(partitions))
	var opening, reading sync.WaitGroup
	opening.Add(len(partitions))
	reading.Add(len(partitions))
	records := make(chan *sarama.ConsumerMessage, count)
	for i, partition := range partitions {
		go func(i int, partition int32) {
			defer reading.Done()
			offset := offsetOf(client, topic, partition, start)
			readers[i] = Must(consumer.ConsumePartition(topic, partition, offset))
			opening.Done()
			for record := range readers[i].Messages() {
				records <- record
			}
		}(i, partition)
	}
	opening.Wait()
	if start.Offset == "end" {
		PrintEnd()
	}

	var received []Received
	for len(received) < count {
		received = append(received, describe(<-records))
	}
	for _, reader := range readers {
		reader.AsyncClose()
	}
	reading.Wait()
	return received
}

func offsetOf(client sarama.Client, topic string, partition int32, start Start) int64 {
	switch start.Offset {
	case nil:
		return Must(client.GetOffset(topic, partition, *start.Time))
	case "beginning":
		return sarama.OffsetOldest
	case "end":
		return sarama.OffsetNewest
	default:
		return int64(start.Offset.(float64))
	}
}

func describe(record *sarama.ConsumerMessage) Received {
	headers := map[string]string{}
	for _, header := range record.Headers {
		headers[string(header.Key)] = string(header.Value)
	}
	return Received{
		Message:   Message{Key: Decode(record.Key), Value: Decode(record.Value), Headers: headers},
		Partition: record.Partition,
		Offset:    record.Offset,
		Timestamp: record.Timestamp.UnixMilli(),
	}
}

func join(broker, topic, group string, sessionMs, heartbeatMs, fetchWaitMs int) {
	membership := Membership()
	config := newConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Group.Session.Timeout = Ms(sessionMs)
	config.Consumer.Group.Heartbeat.Interval = Ms(heartbeatMs)
	config.Consumer.MaxWaitTime = Ms(fetchWaitMs)
	consumer := Must(sarama.NewConsumerGroup([]string{broker}, group, config))
	for membership.Err() == nil {
		Check(consumer.Consume(membership, []string{topic}, member{topic}))
	}
	Check(consumer.Close())
}

// Sarama commits the messages that a member has marked: each second, and before a rebalance.
type member struct{ topic string }

func (m member) Setup(session sarama.ConsumerGroupSession) error {
	PrintAssigned(m.topic, session.Claims()[m.topic])
	return nil
}

func (member) Cleanup(sarama.ConsumerGroupSession) error {
	return nil
}

func (member) ConsumeClaim(
	session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim,
) error {
	for record := range claim.Messages() {
		PrintMessage(record.Partition, record.Offset, record.Value)
		session.MarkMessage(record, "")
	}
	return nil
}

func connectAdmin(broker string) sarama.ClusterAdmin {
	return Must(sarama.NewClusterAdmin([]string{broker}, newConfig()))
}

func countPartitions(broker, topic string) int {
	admin := connectAdmin(broker)
	defer admin.Close()
	return len(Must(admin.DescribeTopics([]string{topic}))[0].Partitions)
}

func createTopic(broker, topic string, partitions int32, configs map[string]*string) {
	admin := connectAdmin(broker)
	defer admin.Close()
	detail := sarama.TopicDetail{NumPartitions: partitions, ReplicationFactor: 1}
	detail.ConfigEntries = configs
	Check(admin.CreateTopic(topic, &detail, false))
}

func enlargeTopic(broker, topic string, partitions int32) {
	admin := connectAdmin(broker)
	defer admin.Close()
	Check(admin.CreatePartitions(topic, partitions, nil, false))
}

func deleteTopic(broker, topic string) {
	admin := connectAdmin(broker)
	defer admin.Close()
	Check(admin.DeleteTopic(topic))
}

func getConfig(broker, topic, name string) string {
	admin := connectAdmin(broker)
	defer admin.Close()
	wanted := sarama.ConfigResource{Type: sarama.TopicResource, Name: topic}
	wanted.ConfigNames = []string{name}
	return Must(admin.DescribeConfig(wanted))[0].Value
}

func setConfig(broker, topic, name, value string) {
	admin := connectAdmin(broker)
	defer admin.Close()
	Check(admin.AlterConfig(sarama.TopicResource, topic, map[string]*string{name: &value}, false))
}

func listGroups(broker string) []string {
	admin := connectAdmin(broker)
	defer admin.Close()
	groups := []string{}
	for group := range Must(admin.ListConsumerGroups()) {
		groups = append(groups, group)
	}
	return groups
}

func describeGroup(broker, group string) GroupState {
	admin := connectAdmin(broker)
	defer admin.Close()
	found := Must(admin.DescribeConsumerGroups([]string{group}))[0]
	return GroupState{State: strings.ToLower(found.State), Members: len(found.Members)}
}

// The old version lacks this call, and is not asked for it.
func deleteGroup(broker, group string) {
	admin := connectAdmin(broker)
	defer admin.Close()
	Check(admin.(interface{ DeleteConsumerGroup(string) error }).DeleteConsumerGroup(group))
}
