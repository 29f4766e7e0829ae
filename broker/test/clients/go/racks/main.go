// A consumer of franz-go that has a rack. peers/racks.test.ts builds and runs it.
package main

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	. "waymark/clients/calls"
)

func main() {
	Serve(map[string]any{"consume": consume})
}

// Returns the number of records that it has read, which is at least count.
func consume(broker, topic, rack string, count int) int {
	client := Must(kgo.NewClient(
		kgo.SeedBrokers(broker), kgo.ConsumeTopics(topic), kgo.Rack(rack), kgo.FetchMaxWait(Ms(100)),
	))
	defer client.Close()
	read := 0
	for read < count {
		fetches := client.PollFetches(context.Background())
		Check(fetches.Err())
		read += fetches.NumRecords()
	}
	return read
}
