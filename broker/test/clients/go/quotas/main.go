// Makes the calls of Sarama that the resource kafka_quota of Terraform's provider Mongey/kafka makes,
// with the provider's settings. All go to the controller, over the connection that topics use too.
// The resource has no update: Terraform destroys a changed one, and creates it anew.
package main

import (
	"encoding/binary"
	"fmt"
	"net"
	"sync"

	"github.com/IBM/sarama"

	. "waymark/clients/calls"
)

// Quota is a resource. Without a name it is the default of its type.
type Quota struct {
	Type   sarama.QuotaEntityType `json:"type"`
	Name   string                 `json:"name"`
	Config map[string]float64     `json:"config"`
}

var client sarama.Client
var wire recorder

func main() {
	Serve(map[string]any{
		"open": open, "create": create, "read": read, "destroy": destroy,
		"create_with_topic": createWithTopic, "requests": wire.requests,
	})
}

func open(address string) int32 {
	config := sarama.NewConfig()
	config.Version = sarama.V2_7_0_0
	config.ClientID = "terraform-provider-kafka"
	config.Metadata.AllowAutoTopicCreation = false
	config.Net.Proxy.Enable = true
	config.Net.Proxy.Dialer = &wire
	client = Must(sarama.NewClient([]string{address}, config))
	return controller().ID()
}

func controller() *sarama.Broker {
	return Must(client.Controller())
}

func (quota Quota) match() sarama.QuotaMatchType {
	if quota.Name == "" {
		return sarama.QuotaMatchDefault
	}
	return sarama.QuotaMatchExact
}

func create(quota Quota) sarama.KError  { return alter(quota, false) }
func destroy(quota Quota) sarama.KError { return alter(quota, true) }

// A removal carries the values too. The provider leaves both requests of quotas at version 0.
func alter(quota Quota, remove bool) sarama.KError {
	part := sarama.QuotaEntityComponent{EntityType: quota.Type, MatchType: quota.match(), Name: quota.Name}
	changes := []sarama.AlterClientQuotasEntry{{Entity: []sarama.QuotaEntityComponent{part}}}
	for key, value := range quota.Config {
		changes[0].Ops = append(changes[0].Ops, sarama.ClientQuotasOp{Key: key, Value: value, Remove: remove})
	}
	return Must(controller().AlterClientQuotas(&sarama.AlterClientQuotasRequest{Entries: changes})).Entries[0].ErrorCode
}

// The provider takes the first of these as the resource's state, and none as "gone".
func read(quota Quota) []Quota {
	filter := []sarama.QuotaFilterComponent{{EntityType: quota.Type, MatchType: quota.match(), Match: quota.Name}}
	answer := Must(controller().DescribeClientQuotas(&sarama.DescribeClientQuotasRequest{Components: filter, Strict: true}))
	if answer.ErrorCode != sarama.ErrNoError {
		Check(answer.ErrorCode)
	}
	found := []Quota{}
	for _, entry := range answer.Entries {
		for _, part := range entry.Entity {
			found = append(found, Quota{part.EntityType, part.Name, entry.Values})
		}
	}
	return found
}

// Terraform applies resources side by side. Returns the errors of the quota and of the topic.
func createWithTopic(quota Quota, topic string, configs map[string]*string) (codes [2]sarama.KError) {
	var both sync.WaitGroup
	both.Go(func() { codes[0] = create(quota) })
	both.Go(func() {
		changes := []*sarama.AlterConfigsResource{{Type: sarama.TopicResource, Name: topic, ConfigEntries: configs}}
		answer := Must(controller().AlterConfigs(&sarama.AlterConfigsRequest{Version: 1, Resources: changes}))
		codes[1] = sarama.KError(answer.Resources[0].ErrorCode)
	})
	both.Wait()
	return codes
}

// recorder notes the requests of each connection, as "key/version".
type recorder struct {
	lock        sync.Mutex
	connections []*connection
}

type connection struct {
	net.Conn
	lock *sync.Mutex
	sent []string
}

func (r *recorder) Dial(network, address string) (net.Conn, error) {
	socket, err := net.Dial(network, address)
	if err != nil {
		return nil, err
	}
	r.lock.Lock()
	defer r.lock.Unlock()
	added := &connection{Conn: socket, lock: &r.lock}
	r.connections = append(r.connections, added)
	return added, nil
}

// Sarama writes each request with one call.
func (c *connection) Write(frame []byte) (int, error) {
	c.lock.Lock()
	c.sent = append(c.sent, fmt.Sprintf("%d/%d", binary.BigEndian.Uint16(frame[4:]), binary.BigEndian.Uint16(frame[6:])))
	c.lock.Unlock()
	return c.Conn.Write(frame)
}

func (r *recorder) requests() (lists [][]string) {
	r.lock.Lock()
	defer r.lock.Unlock()
	for _, one := range r.connections {
		lists = append(lists, append([]string{}, one.sent...))
	}
	return lists
}
