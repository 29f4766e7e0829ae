package main

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

func (s *session) connectFranz(options ...kgo.Opt) *kgo.Client {
	options = append(options, kgo.MetadataMinAge(metadataAge), kgo.MetadataMaxAge(metadataAge))
	client := must(kgo.NewClient(append(options, kgo.SeedBrokers(s.servers...))...))
	s.close = client.Close
	return client
}

var franzCommands = library{
	"open": func(s *session, timeoutMs int64) {
		client := s.connectFranz(
			kgo.DefaultProduceTopic(s.topic),
			kgo.RecordPartitioner(kgo.ManualPartitioner()),
			kgo.RecordDeliveryTimeout(time.Duration(timeoutMs)*time.Millisecond),
			// The faults find their objects by the records' values.
			kgo.ProducerBatchCompression(kgo.NoCompression()),
		)
		s.send = func(partition int32, value string) {
			record := &kgo.Record{Partition: partition, Value: []byte(value)}
			client.Produce(context.Background(), record, func(_ *kgo.Record, err error) {
				s.reportDelivery(value, record.Offset, err)
			})
		}
		fmt.Println(s.id, "ready")
	},

	"follow": func(s *session, _ int64) {
		client := s.connectFranz(kgo.ConsumeTopics(s.topic))
		go func() {
			for client.Context().Err() == nil {
				for _, record := range client.PollFetches(context.Background()).Records() {
					s.reportRecord(record.Value, record.Partition, record.Offset, record.Timestamp)
				}
			}
		}()
	},

	"search": func(s *session, timestamp int64) {
		admin := kadm.NewClient(s.connectFranz())
		defer admin.Close()
		found := must(admin.ListOffsetsAfterMilli(context.Background(), timestamp, s.topic))[s.topic][0]
		// If no record is new enough, kadm returns the log's end, without a timestamp.
		if found.Timestamp < 0 {
			found.Offset = -1
		}
		fmt.Println(s.id, "offset", must(found.Offset, found.Err))
	},
}
