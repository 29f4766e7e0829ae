// A consumer that peers/sessions.test.ts steers, and describes: `broker partitions topic...`.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	. "waymark/clients/calls"
)

func main() {
	client := Must(kgo.NewClient(
		kgo.SeedBrokers(os.Args[1]), kgo.ConsumeTopics(os.Args[3:]...), kgo.ClientID("steered"),
		kgo.FetchMaxWait(Ms(100)), kgo.MetadataMinAge(Ms(100)), kgo.MetadataMaxAge(Ms(500)),
	))
	orders := make(chan []string)
	go func() {
		for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
			orders <- strings.Fields(lines.Text())
		}
		os.Exit(0)
	}()
	for {
		limited, cancel := context.WithTimeout(context.Background(), Ms(20))
		fetches := client.PollFetches(limited)
		cancel()
		fetches.EachRecord(func(record *kgo.Record) {
			fmt.Println(record.Topic, record.Partition, string(record.Value))
		})
		fetches.EachError(func(_ string, _ int32, err error) {
			if errors.Is(err, kerr.TopicAuthorizationFailed) {
				fmt.Println("denied")
			}
		})
		select {
		case words := <-orders:
			obey(client, words)
			fmt.Println("done")
		default:
		}
	}
}

func obey(client *kgo.Client, words []string) {
	topic, partition := words[1], int32(Must(strconv.Atoi(words[2])))
	switch words[0] {
	case "pause":
		client.PauseFetchPartitions(map[string][]int32{topic: {partition}})
	case "resume":
		client.ResumeFetchPartitions(map[string][]int32{topic: {partition}})
	case "seek":
		offset := kgo.EpochOffset{Epoch: -1, Offset: int64(Must(strconv.Atoi(words[3])))}
		client.SetOffsets(map[string]map[int32]kgo.EpochOffset{topic: {partition: offset}})
	default:
		client.PurgeTopicsFromConsuming(topic)
		client.AddConsumeTopics(topic)
	}
}
