package main

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kgo"

	. "waymark/clients/calls"
)

func init() {
	OfferTransactions(openTransactional, copyOne)
}

type transactional struct{ *kgo.Client }

func openTransactional(broker, id string) Transactional {
	client := connect(broker, kgo.TransactionalID(id))
	_, _, err := client.ProducerID(forever)
	Check(err)
	return transactional{client}
}

func (t transactional) Begin() error {
	return t.BeginTransaction()
}

func (t transactional) Send(topic, value string) error {
	return t.ProduceSync(forever, &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr()
}

func (t transactional) End(commits bool) error {
	return t.EndTransaction(forever, kgo.TransactionEndTry(commits))
}

func copyOne(broker, from, to string, commits bool) {
	session := Must(kgo.NewGroupTransactSession(
		kgo.SeedBrokers(broker),
		kgo.TransactionalID(to),
		kgo.ConsumerGroup(from),
		kgo.ConsumeTopics(from),
	))
	defer session.Close()
	fetches := session.PollFetches(forever)
	Check(fetches.Err())
	Check(session.Begin())
	record := &kgo.Record{Topic: to, Value: fetches.Records()[0].Value}
	Check(session.ProduceSync(forever, record).FirstErr())
	if Must(session.End(forever, kgo.TransactionEndTry(commits))) != commits {
		Check(errors.New("the transaction was aborted"))
	}
}
