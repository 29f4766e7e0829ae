// Reads and changes a topic's replication factor with the calls of Sarama that Terraform's provider
// Mongey/kafka makes. That replaces a topic whose factor differs and cannot be changed in place.
package main

import (
	"slices"

	"github.com/IBM/sarama"

	. "waymark/clients/calls"
)

const alterReassignments, listReassignments = 45, 46

type State struct {
	// The different numbers of replicas that the partitions have.
	Factors  []int `json:"factors"`
	CanAlter bool  `json:"canAlter"`
	IsMoving bool  `json:"isMoving"`
}

func main() {
	Serve(map[string]any{"read": read, "change": change})
}

func connect(address string) (sarama.Client, sarama.ClusterAdmin) {
	config := sarama.NewConfig()
	config.Version = sarama.V2_7_0_0
	config.Metadata.AllowAutoTopicCreation = false
	client := Must(sarama.NewClient([]string{address}, config))
	return client, Must(sarama.NewClusterAdminFromClient(client))
}

func read(address, topic string) State {
	client, admin := connect(address)
	defer admin.Close()
	state := State{CanAlter: true}
	for _, broker := range client.Brokers() {
		connected := Must(client.Broker(broker.ID()))
		offered := 0
		for _, api := range Must(connected.ApiVersions(&sarama.ApiVersionsRequest{})).ApiKeys {
			if api.ApiKey == alterReassignments || api.ApiKey == listReassignments {
				offered++
			}
		}
		state.CanAlter = state.CanAlter && offered == 2
	}
	partitions := Must(client.Partitions(topic))
	for _, partition := range partitions {
		if factor := len(Must(client.Replicas(topic, partition))); !slices.Contains(state.Factors, factor) {
			state.Factors = append(state.Factors, factor)
		}
	}
	state.IsMoving = len(Must(admin.ListPartitionReassignments(topic, partitions))[topic]) > 0
	return state
}

// Each partition keeps its first replicas. Further ones come from the brokers that are listed.
func change(address, topic string, factor int) {
	client, admin := connect(address)
	defer admin.Close()
	var lists [][]int32
	for _, partition := range Must(client.Partitions(topic)) {
		ids := Must(client.Replicas(topic, partition))
		for _, broker := range client.Brokers() {
			if !slices.Contains(ids, broker.ID()) {
				ids = append(ids, broker.ID())
			}
		}
		lists = append(lists, ids[:factor])
	}
	Check(admin.AlterPartitionReassignments(topic, lists))
}
