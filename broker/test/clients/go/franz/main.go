// franz-go, with its package kadm for administration.
package main

import (
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	. "waymark/clients/calls"
)

// The tests limit the time of a call.
var forever = context.Background()

var codecs = map[string]kgo.CompressionCodec{
	"none":   kgo.NoCompression(),
	"gzip":   kgo.GzipCompression(),
	"snappy": kgo.SnappyCompression(),
	"lz4":    kgo.Lz4Compression(),
	"zstd":   kgo.ZstdCompression(),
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

		"join_consumer_group":     joinConsumerGroup,
		"describe_consumer_group": describeConsumerGroup,
	})
}

func connect(broker string, options ...kgo.Opt) *kgo.Client {
	// Else it waits for seconds after the loss of a connection.
	soon := kgo.MetadataMinAge(Ms(50))
	return Must(kgo.NewClient(append(withLogin(options), kgo.SeedBrokers(broker), soon)...))
}

// The producer is idempotent by default.
func produce(broker, topic string, messages []Message, names []string, oneByOne bool) {
	for _, name := range names {
		client := connect(broker, kgo.ProducerBatchCompression(codecs[name]))
		var records []*kgo.Record
		for _, message := range messages {
			records = append(records, recordOf(topic, message))
		}
		perRequest := len(records)
		if oneByOne {
			perRequest = 1
		}
		for request := range slices.Chunk(records, perRequest) {
			Check(client.ProduceSync(forever, request...).FirstErr())
		}
		client.Close()
	}
}

func recordOf(topic string, message Message) *kgo.Record {
	record := &kgo.Record{Topic: topic, Key: Encode(message.Key), Value: Encode(message.Value)}
	for name, text := range message.Headers {
		record.Headers = append(record.Headers, kgo.RecordHeader{Key: name, Value: []byte(text)})
	}
	return record
}

func consume(broker, topic string, count int, start Start, fetchWaitMs int) []Received {
	places := map[string]map[int32]kgo.Offset{topic: offsetsOf(broker, topic, start)}
	if start.Offset == "end" {
		PrintEnd()
	}
	client := connect(broker,
		kgo.ConsumePartitions(places),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.FetchMaxWait(Ms(fetchWaitMs)),
	)
	defer client.Close()
	var received []Received
	for len(received) < count {
		fetches := client.PollFetches(forever)
		Check(fetches.Err())
		for _, record := range fetches.Records() {
			received = append(received, describe(record))
		}
	}
	return received
}

func offsetsOf(broker, topic string, start Start) map[int32]kgo.Offset {
	admin := connectAdmin(broker)
	defer admin.Close()
	var listed kadm.ListedOffsets
	switch {
	case start.Time != nil:
		listed = Must(admin.ListOffsetsAfterMilli(forever, *start.Time, topic))
	case start.Offset == "end":
		listed = Must(admin.ListEndOffsets(forever, topic))
	default:
		listed = Must(admin.ListStartOffsets(forever, topic))
	}
	Check(listed.Error())
	offsets := map[int32]kgo.Offset{}
	for partition, found := range listed[topic] {
		if given, isNumber := start.Offset.(float64); isNumber {
			found.Offset = int64(given)
		}
		offsets[partition] = kgo.NewOffset().At(found.Offset)
	}
	return offsets
}

func describe(record *kgo.Record) Received {
	headers := map[string]string{}
	for _, header := range record.Headers {
		headers[header.Key] = string(header.Value)
	}
	return Received{
		Message:   Message{Key: Decode(record.Key), Value: Decode(record.Value), Headers: headers},
		Partition: record.Partition,
		Offset:    record.Offset,
		Timestamp: record.Timestamp.UnixMilli(),
	}
}

func join(broker, topic, group string, sessionMs, heartbeatMs, fetchWaitMs int) {
	session, heartbeat := kgo.SessionTimeout(Ms(sessionMs)), kgo.HeartbeatInterval(Ms(heartbeatMs))
	beMember(broker, topic, group, fetchWaitMs, session, heartbeat)
}

func joinConsumerGroup(broker, topic, group string, fetchWaitMs int) {
	beMember(broker, topic, group, fetchWaitMs, kgo.ServerSideBalancer())
}

func beMember(broker, topic, group string, fetchWaitMs int, protocol ...kgo.Opt) {
	membership := Membership()
	// Rebalances are cooperative by default: the callbacks get only the partitions that move.
	var owned []int32
	add := func(_ context.Context, _ *kgo.Client, moved map[string][]int32) {
		owned = append(owned, moved[topic]...)
		PrintAssigned(topic, owned)
	}
	remove := func(_ context.Context, _ *kgo.Client, moved map[string][]int32) {
		owned = slices.DeleteFunc(owned, func(partition int32) bool {
			return slices.Contains(moved[topic], partition)
		})
		PrintAssigned(topic, owned)
	}
	client := connect(broker, append(protocol,
		kgo.ConsumerGroup(group),
		kgo.ConsumeTopics(topic),
		kgo.FetchMaxWait(Ms(fetchWaitMs)),
		kgo.DisableAutoCommit(),
		kgo.BlockRebalanceOnPoll(),
		kgo.OnPartitionsAssigned(add),
		kgo.OnPartitionsRevoked(remove),
		kgo.OnPartitionsLost(remove),
	)...)
	defer client.CloseAllowingRebalance()
	for membership.Err() == nil {
		for _, record := range client.PollFetches(membership).Records() {
			PrintMessage(record.Partition, record.Offset, record.Value)
		}
		Check(client.CommitUncommittedOffsets(forever))
		client.AllowRebalance()
	}
}

func connectAdmin(broker string) *kadm.Client {
	return kadm.NewClient(connect(broker))
}

func countPartitions(broker, topic string) int {
	admin := connectAdmin(broker)
	defer admin.Close()
	return len(Must(admin.ListTopics(forever, topic))[topic].Partitions)
}

func createTopic(broker, topic string, partitions int32, configs map[string]*string) {
	admin := connectAdmin(broker)
	defer admin.Close()
	Must(admin.CreateTopic(forever, partitions, 1, configs, topic))
}

func enlargeTopic(broker, topic string, partitions int) {
	admin := connectAdmin(broker)
	defer admin.Close()
	Check(Must(admin.UpdatePartitions(forever, partitions, topic))[topic].Err)
}

func deleteTopic(broker, topic string) {
	admin := connectAdmin(broker)
	defer admin.Close()
	Must(admin.DeleteTopic(forever, topic))
}

func getConfig(broker, topic, name string) *string {
	admin := connectAdmin(broker)
	defer admin.Close()
	configs := Must(admin.DescribeTopicConfigs(forever, topic))[0].Configs
	isWanted := func(config kadm.Config) bool { return config.Key == name }
	return configs[slices.IndexFunc(configs, isWanted)].Value
}

func setConfig(broker, topic, name, value string) {
	admin := connectAdmin(broker)
	defer admin.Close()
	changes := []kadm.AlterConfig{{Op: kadm.SetConfig, Name: name, Value: &value}}
	Check(Must(admin.AlterTopicConfigs(forever, changes, topic))[0].Err)
}

func listGroups(broker string) []string {
	admin := connectAdmin(broker)
	defer admin.Close()
	return Must(admin.ListGroups(forever)).Groups()
}

func describeGroup(broker, group string) GroupState {
	admin := connectAdmin(broker)
	defer admin.Close()
	found := Must(admin.DescribeGroups(forever, group))[group]
	Check(found.Err)
	return GroupState{State: strings.ToLower(found.State), Members: len(found.Members)}
}

func describeConsumerGroup(broker, group string) GroupState {
	admin := connectAdmin(broker)
	defer admin.Close()
	found := Must(admin.DescribeConsumerGroups(forever, group))[group]
	Check(found.Err)
	return GroupState{State: strings.ToLower(found.State), Members: len(found.Members)}
}

func deleteGroup(broker, group string) {
	admin := connectAdmin(broker)
	defer admin.Close()
	Check(Must(admin.DeleteGroup(forever, group)).Err)
}
