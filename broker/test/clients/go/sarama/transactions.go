//go:build !old

package main

import (
	"github.com/IBM/sarama"

	. "waymark/clients/calls"
)

func init() {
	OfferTransactions(openTransactional, copyOne)
}

type transactional struct{ producer sarama.SyncProducer }

func openTransactional(broker, id string) Transactional {
	config := newConfig()
	config.Producer.Return.Successes = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Idempotent = true
	config.Producer.Transaction.ID = id
	config.Net.MaxOpenRequests = 1
	return transactional{Must(sarama.NewSyncProducer([]string{broker}, config))}
}

func (t transactional) Begin() error {
	return t.producer.BeginTxn()
}

func (t transactional) Send(topic, value string) error {
	_, _, err := t.producer.SendMessage(recordOf(topic, Message{Value: &value}))
	return err
}

func (t transactional) End(commits bool) error {
	if commits {
		return t.producer.CommitTxn()
	}
	return t.producer.AbortTxn()
}

func (t transactional) Close() {
	Check(t.producer.Close())
}

func copyOne(broker, from, to string, commits bool) {
	read := consume(broker, from, 1, Start{Offset: "beginning"}, 50)[0]
	t := openTransactional(broker, to).(transactional)
	defer t.Close()
	Check(t.Begin())
	Check(t.Send(to, *read.Value))
	place := &sarama.ConsumerMessage{Topic: from, Partition: read.Partition, Offset: read.Offset}
	Check(t.producer.AddMessageToTxn(place, from, nil))
	Check(t.End(commits))
}
