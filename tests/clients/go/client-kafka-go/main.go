// Driver for kafka-go. The command line is described in tests/src/records.rs. Its producer cannot be
// idempotent.
package main

import (
	"context"
	"errors"
	"flag"
	"log"
	"time"

	"github.com/segmentio/kafka-go"

	"ottla/clients/records"
)

func main() { records.Driver{Produce: produce, Consume: consume, Group: group, Load: load}.Run() }

// pendingMax bounds the records of a load that wait: the library does not.
const pendingMax = 10_000

// attempts last for a minute: the defaults can end before a broker has started again.
const attempts = 60

func produce(ctx context.Context) {
	if records.Idempotent() {
		log.Fatal("kafka-go has no idempotent producer")
	}
	codecs := map[string]kafka.Compression{
		"none": 0, "gzip": kafka.Gzip, "snappy": kafka.Snappy, "lz4": kafka.Lz4, "zstd": kafka.Zstd,
	}
	writer := &kafka.Writer{
		Addr:         kafka.TCP(records.Brokers()...),
		Transport:    transport(),
		Topic:        *records.Topic,
		Balancer:     kafka.BalancerFunc(func(m kafka.Message, _ ...int) int { return m.WriterData.(int) }),
		BatchTimeout: 5 * time.Millisecond,
		RequiredAcks: kafka.RequireAll,
		MaxAttempts:  records.Retries(attempts, 0),
		Compression:  codecs[*records.Codec],
		Async:        true,
		Completion: func(_ []kafka.Message, err error) {
			if err != nil {
				log.Fatal(err)
			}
		},
	}
	records.Each(func(r records.Record) {
		message := kafka.Message{WriterData: int(r.Partition), Time: r.Time, Key: r.Key, Value: r.Value}
		for _, h := range r.Headers {
			message.Headers = append(message.Headers, kafka.Header{Key: h.Name, Value: h.Value})
		}
		if err := enqueue(ctx, writer, message); err != nil {
			log.Fatal(err)
		}
	})
	if err := writer.Close(); err != nil {
		log.Fatal(err)
	}
}

// enqueue retries while the topic is unknown. The library caches one broker's list of all topics, and fails a write at
// once if a new topic has not reached that broker yet. It has accepted nothing then.
func enqueue(ctx context.Context, writer *kafka.Writer, message kafka.Message) error {
	for attempt := 1; ; attempt++ {
		err := writer.WriteMessages(ctx, message)
		if !errors.Is(err, kafka.UnknownTopicOrPartition) || attempt == attempts {
			return err
		}
		time.Sleep(time.Second)
	}
}

func load(ctx context.Context) {
	pending := make(chan struct{}, pendingMax)
	writer := &kafka.Writer{
		Addr:  kafka.TCP(records.Brokers()...),
		Topic: *records.Topic,
		// By default it waits for no acknowledgement.
		RequiredAcks: kafka.RequireAll,
		Async:        true,
		Completion: func(written []kafka.Message, err error) {
			if err != nil {
				log.Fatal(err)
			}
			for range written {
				<-pending
			}
		},
	}
	flag.IntVar(&writer.BatchSize, "BatchSize", 0, "")
	flag.DurationVar(&writer.BatchTimeout, "BatchTimeout", 0, "")
	records.Set()
	records.Load(func() {
		pending <- struct{}{}
		if err := enqueue(ctx, writer, kafka.Message{Value: records.LoadValue()}); err != nil {
			log.Fatal(err)
		}
	})
}

// consume has a reader for each partition, as kafka-go does without a group.
func consume(ctx context.Context) records.Lines {
	messages := make(chan kafka.Message)
	for p := 0; p < *records.Partitions; p++ {
		reader := kafka.NewReader(kafka.ReaderConfig{Brokers: records.Brokers(), Topic: *records.Topic, Partition: p, Dialer: dialer()})
		go func() {
			for {
				message, err := reader.FetchMessage(ctx)
				if errors.Is(err, context.Canceled) {
					return // All partitions together had enough.
				}
				if err != nil {
					log.Fatal(err)
				}
				if !isMarker(message) {
					messages <- message
				}
			}
		}()
	}
	lines := records.Lines{}
	for len(lines) < *records.Count {
		add(lines, <-messages)
	}
	return lines
}

// isMarker recognises the end of a transaction, which the library returns like a record.
func isMarker(message kafka.Message) bool {
	key := string(message.Key)
	return key == "\x00\x00\x00\x00" || key == "\x00\x00\x00\x01"
}

func group(ctx context.Context) records.Lines {
	reader := kafka.NewReader(kafka.ReaderConfig{
		Brokers: records.Brokers(), Topic: *records.Topic, GroupID: *records.Group, StartOffset: kafka.FirstOffset,
		Dialer: dialer(),
		// Close waits for the last fetch.
		MaxWait:     500 * time.Millisecond,
		MaxAttempts: records.Retries(attempts, 0),
	})
	lines := records.Lines{}
	var read []kafka.Message
	for len(lines) < *records.Count {
		message, err := reader.FetchMessage(ctx)
		if err != nil {
			log.Fatal(err)
		}
		add(lines, message)
		read = append(read, message)
	}
	if err := commit(ctx, reader, read); err != nil {
		log.Fatal(err)
	}
	if err := reader.Close(); err != nil {
		log.Fatal(err)
	}
	return lines
}

// commit retries until the reader has rejoined. The library's own retries use the generation's one connection, which it
// replaces only after a heartbeat has failed, so they all fail just after a coordinator has exited.
func commit(ctx context.Context, reader *kafka.Reader, read []kafka.Message) error {
	for attempt := 1; ; attempt++ {
		err := reader.CommitMessages(ctx, read...)
		if err == nil || attempt == records.Retries(attempts, 1) {
			return err
		}
		time.Sleep(time.Second)
	}
}

func add(lines records.Lines, m kafka.Message) {
	read := records.Record{Partition: int32(m.Partition), Offset: m.Offset, Time: m.Time, Key: m.Key, Value: m.Value}
	for _, h := range m.Headers {
		read.Headers = append(read.Headers, records.Header{Name: h.Key, Value: h.Value})
	}
	lines.Add(read)
}
