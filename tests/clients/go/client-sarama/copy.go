package main

import (
	"context"
	"log"
	"sync"
	"time"

	"github.com/IBM/sarama"

	"ottla/clients/records"
)

// copier writes the records of all its claims with one producer, a transaction at a time.
type copier struct {
	lock     sync.Mutex
	producer sarama.SyncProducer
	number   int
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// copyTopic aborts every fifth transaction, and writes its records again.
func copyTopic(ctx context.Context) {
	config := newConfig()
	config.Producer.Idempotent, config.Producer.Transaction.ID = true, *records.Group
	config.Producer.RequiredAcks, config.Producer.Return.Successes = sarama.WaitForAll, true
	config.Producer.Partitioner = sarama.NewManualPartitioner
	config.Net.MaxOpenRequests, config.Metadata.Retry.Max = 1, retries
	config.Consumer.IsolationLevel, config.Consumer.Offsets.Initial = sarama.ReadCommitted, sarama.OffsetOldest
	config.Consumer.Offsets.AutoCommit.Enable = false
	config.Consumer.Group.Session.Timeout, config.Consumer.Group.Heartbeat.Interval = 6*time.Second, time.Second
	producer, err := sarama.NewSyncProducer(records.Brokers(), config)
	must(err)
	member, err := sarama.NewConsumerGroup(records.Brokers(), *records.Group, config)
	must(err)
	for handler := (&copier{producer: producer}); ctx.Err() == nil; {
		must(member.Consume(ctx, []string{*records.Topic}, handler))
	}
}

func (*copier) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (*copier) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (c *copier) ConsumeClaim(_ sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for first := range claim.Messages() {
		read := []*sarama.ConsumerMessage{first}
		for waiting := min(len(claim.Messages()), 100); waiting > 0; waiting-- {
			read = append(read, <-claim.Messages())
		}
		for !c.transact(read) {
		}
	}
	return nil
}

// transact returns whether it has committed.
func (c *copier) transact(read []*sarama.ConsumerMessage) bool {
	c.lock.Lock()
	defer c.lock.Unlock()
	must(c.producer.BeginTxn())
	var copies []*sarama.ProducerMessage
	for _, m := range read {
		copies = append(copies, &sarama.ProducerMessage{Topic: *records.Group, Partition: m.Partition, Value: sarama.ByteEncoder(m.Value)})
	}
	must(c.producer.SendMessages(copies))
	must(c.producer.AddMessageToTxn(read[len(read)-1], *records.Group, nil))
	if c.number++; c.number%5 == 0 {
		must(c.producer.AbortTxn())
		return false
	}
	must(c.producer.CommitTxn())
	return true
}
