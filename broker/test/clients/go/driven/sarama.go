package main

import (
	"fmt"

	"github.com/IBM/sarama"
)

func saramaConfig() *sarama.Config {
	config := sarama.NewConfig()
	config.Net.MaxOpenRequests = 1
	config.Producer.Idempotent = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Partitioner = sarama.NewManualPartitioner
	config.Producer.Return.Successes = true
	// An expired producer needs all three default retries, which leaves none for a fault.
	config.Producer.Retry.Max = 1000
	// A batch fails for good if no broker gives metadata within these retries.
	config.Metadata.Retry.Max = 1000
	config.Metadata.RefreshFrequency = metadataAge
	return config
}

var saramaCommands = library{
	// Sarama has no delivery timeout.
	"open": func(s *session, _ int64) {
		producer := must(sarama.NewAsyncProducer(s.servers, saramaConfig()))
		s.close = producer.AsyncClose
		s.send = func(partition int32, value string) {
			encoded := sarama.StringEncoder(value)
			producer.Input() <- &sarama.ProducerMessage{Topic: s.topic, Partition: partition, Value: encoded}
		}
		go func() {
			for message := range producer.Successes() {
				s.reportDelivery(message.Value, message.Offset, nil)
			}
		}()
		go func() {
			for failure := range producer.Errors() {
				s.reportDelivery(failure.Msg.Value, -1, failure.Err)
			}
		}()
		fmt.Println(s.id, "ready")
	},

	"follow": func(s *session, partitions int64) {
		consumer := must(sarama.NewConsumer(s.servers, saramaConfig()))
		s.close = func() { consumer.Close() }
		for partition := range int32(partitions) {
			messages := must(consumer.ConsumePartition(s.topic, partition, sarama.OffsetOldest)).Messages()
			go func() {
				for message := range messages {
					s.reportRecord(message.Value, partition, message.Offset, message.Timestamp)
				}
			}()
		}
	},

	"search": func(s *session, timestamp int64) {
		client := must(sarama.NewClient(s.servers, saramaConfig()))
		defer client.Close()
		fmt.Println(s.id, "offset", must(client.GetOffset(s.topic, 0, timestamp)))
	},
}
