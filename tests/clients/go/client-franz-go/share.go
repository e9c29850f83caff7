package main

import (
	"context"
	"fmt"
	"log"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/clients/records"
)

// share is described at `Client::share` in tests/src/driver.rs.
func share(ctx context.Context) {
	client := open(kgo.ShareGroup(*records.Group), kgo.ConsumeTopics(*records.Topic), kgo.Rack(*records.Rack))
	for ctx.Err() == nil {
		fetches := client.PollFetches(ctx)
		fetches.EachError(func(_ string, _ int32, err error) { log.Print(err) })
		fetches.EachRecord(func(r *kgo.Record) {
			fmt.Println("delivered", r.Partition, r.Offset, r.DeliveryCount())
			switch value := string(r.Value); {
			case value == "crash":
				log.Fatal("crashed")
			case value == "reject":
				r.Ack(kgo.AckReject)
			case value == "release", value == "retry" && r.DeliveryCount() == 1:
				r.Ack(kgo.AckRelease)
			default:
				r.Ack(kgo.AckAccept)
			}
		})
	}
}
