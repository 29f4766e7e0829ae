// One broker of franz-go's kfake, on the port of loopback that the argument names.
package main

import (
	"log"
	"os"
	"strconv"

	"github.com/twmb/franz-go/pkg/kfake"
)

func main() {
	port, err := strconv.Atoi(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	// As Broker.start(): a topic is made when it is first used, and has one partition.
	_, err = kfake.NewCluster(
		kfake.Ports(port), kfake.AllowAutoTopicCreation(), kfake.DefaultNumPartitions(1))
	if err != nil {
		log.Fatal(err)
	}
	select {}
}
