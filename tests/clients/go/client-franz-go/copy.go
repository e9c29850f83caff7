package main

import (
	"context"
	"log"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/clients/records"
)

// copyTopic aborts every fifth transaction. The library then reads its records again.
func copyTopic(ctx context.Context) {
	session, err := kgo.NewGroupTransactSession(
		kgo.AlwaysRetryEOF(), kgo.SeedBrokers(records.Brokers()...),
		kgo.TransactionalID(*records.Group), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ConsumerGroup(*records.Group), kgo.ConsumeTopics(*records.Topic),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.SessionTimeout(6*time.Second), kgo.HeartbeatInterval(time.Second))
	if err != nil {
		log.Fatal(err)
	}
	// This aborts the transaction of the last process, whose pending offsets would hold the consumer back.
	if _, _, err := session.Client().ProducerID(ctx); err != nil {
		log.Fatal(err)
	}
	for number := 1; ctx.Err() == nil; number++ {
		fetches := session.PollRecords(ctx, 100)
		if err := session.Begin(); err != nil {
			log.Fatal(err)
		}
		var copies []*kgo.Record
		fetches.EachRecord(func(r *kgo.Record) {
			copies = append(copies, &kgo.Record{Topic: *records.Group, Partition: r.Partition, Value: r.Value})
		})
		if err := session.ProduceSync(ctx, copies...).FirstErr(); err != nil {
			log.Fatal(err)
		}
		if _, err := session.End(ctx, kgo.TransactionEndTry(number%5 != 0)); err != nil {
			log.Fatal(err)
		}
	}
}
