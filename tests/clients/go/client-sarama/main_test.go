package main

import (
	"context"
	"flag"
	"testing"

	"github.com/IBM/sarama"
)

// A closing producer abandons each retry with a chance of one half, so twenty refusals find an early close.
func TestTheLastBatchIsRetriedUntilItIsAcknowledged(t *testing.T) {
	const refusals = 20
	broker := sarama.NewMockBrokerAddr(t, 1, "127.0.0.1:0")
	defer broker.Close()
	var answers []any
	for range refusals {
		answers = append(answers, sarama.NewMockProduceResponse(t).SetError("orders", 0, sarama.ErrNotLeaderForPartition))
	}
	broker.SetHandlerByMap(map[string]sarama.MockResponse{
		"ApiVersionsRequest":    sarama.NewMockApiVersionsResponse(t).SetApiKeys(nil),
		"MetadataRequest":       sarama.NewMockMetadataResponse(t).SetBroker(broker.Addr(), 1).SetLeader("orders", 0, 1),
		"InitProducerIDRequest": sarama.NewMockInitProducerIDResponse(t),
		"ProduceRequest":        sarama.NewMockSequence(append(answers, sarama.NewMockProduceResponse(t))...),
	})
	arguments := []string{"--bootstrap", broker.Addr(), "--topic=orders", "--partitions=1", "--count=1", "--idempotent=true"}
	if err := flag.CommandLine.Parse(arguments); err != nil {
		t.Fatal(err)
	}

	produce(context.Background())

	attempts := 0
	for _, exchange := range broker.History() {
		if _, isProduce := exchange.Request.(*sarama.ProduceRequest); isProduce {
			attempts++
		}
	}
	if attempts != refusals+1 {
		t.Fatalf("%d attempts instead of %d", attempts, refusals+1)
	}
}
