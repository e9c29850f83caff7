// Driver for Sarama. The command line is described in tests/src/records.rs.
package main

import (
	"context"
	"flag"
	"log"
	"sync"
	"time"

	"github.com/IBM/sarama"

	"ottla/clients/records"
)

func main() {
	records.Driver{Produce: produce, Consume: consume, Group: group, Load: load, Copy: copyTopic}.Run()
}

// retries last for a minute or more: the default of three ends before a broker has started again.
const retries = 600

func produce(context.Context) {
	config := newConfig()
	if err := config.Producer.Compression.UnmarshalText([]byte(*records.Codec)); err != nil {
		log.Fatal(err)
	}
	config.Producer.Partitioner = sarama.NewManualPartitioner
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true
	config.Producer.Flush.Frequency = 5 * time.Millisecond
	config.Producer.Retry.Max = records.Retries(retries, config.Producer.Retry.Max)
	config.Metadata.Retry.Max = records.Retries(retries, config.Metadata.Retry.Max)
	if records.Idempotent() {
		config.Producer.Idempotent = true
		config.Net.MaxOpenRequests = 1
	}
	producer, err := sarama.NewAsyncProducer(records.Brokers(), config)
	if err != nil {
		log.Fatal(err)
	}
	var unacknowledged sync.WaitGroup
	go func() {
		for range producer.Successes() {
			unacknowledged.Done()
		}
	}()
	go func() {
		for err := range producer.Errors() {
			log.Fatal(err)
		}
	}()
	records.Each(func(r records.Record) {
		unacknowledged.Add(1)
		producer.Input() <- message(r)
	})
	// Closing does not flush: a batch that needs a retry afterwards can fail with ErrShuttingDown.
	unacknowledged.Wait()
	if err := producer.Close(); err != nil {
		log.Fatal(err)
	}
}

func load(context.Context) {
	config := newConfig()
	config.Producer.RequiredAcks = sarama.WaitForAll
	flag.BoolVar(&config.Producer.Idempotent, "Producer.Idempotent", false, "")
	flag.IntVar(&config.Net.MaxOpenRequests, "Net.MaxOpenRequests", config.Net.MaxOpenRequests, "")
	records.Set()
	producer, err := sarama.NewAsyncProducer(records.Brokers(), config)
	if err != nil {
		log.Fatal(err)
	}
	go func() {
		for err := range producer.Errors() {
			log.Fatal(err)
		}
	}()
	records.Load(func() {
		producer.Input() <- &sarama.ProducerMessage{Topic: *records.Topic, Value: sarama.ByteEncoder(records.LoadValue())}
	})
}

func message(r records.Record) *sarama.ProducerMessage {
	m := &sarama.ProducerMessage{Topic: *records.Topic, Partition: r.Partition, Timestamp: r.Time}
	if r.Key != nil {
		m.Key = sarama.ByteEncoder(r.Key)
	}
	if r.Value != nil {
		m.Value = sarama.ByteEncoder(r.Value)
	}
	for _, h := range r.Headers {
		m.Headers = append(m.Headers, sarama.RecordHeader{Key: []byte(h.Name), Value: h.Value})
	}
	return m
}

func consume(ctx context.Context) records.Lines {
	consumer, err := sarama.NewConsumer(records.Brokers(), newConfig())
	if err != nil {
		log.Fatal(err)
	}
	reader := newReader(ctx)
	for p := int32(0); p < int32(*records.Partitions); p++ {
		partition, err := consumer.ConsumePartition(*records.Topic, p, sarama.OffsetOldest)
		if err != nil {
			log.Fatal(err)
		}
		go reader.read(partition.Messages(), func(*sarama.ConsumerMessage) {})
	}
	<-reader.done.Done()
	return reader.result()
}

func group(ctx context.Context) records.Lines {
	config := newConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Offsets.AutoCommit.Enable = false
	config.Consumer.Return.Errors = true
	member, err := sarama.NewConsumerGroup(records.Brokers(), *records.Group, config)
	if err != nil {
		log.Fatal(err)
	}
	// The member recovers from these, for example from a broken connection. A commit that failed shows in what the
	// next member reads.
	go func() {
		for err := range member.Errors() {
			log.Print(err)
		}
	}()
	reader := newReader(ctx)
	for reader.done.Err() == nil {
		if err := member.Consume(reader.done, []string{*records.Topic}, reader); err != nil {
			log.Print(err)
			time.Sleep(100 * time.Millisecond)
		}
	}
	if err := member.Close(); err != nil {
		log.Fatal(err)
	}
	return reader.result()
}

// reader keeps as many records as were asked for, of all partitions, and is done then.
type reader struct {
	lock  sync.Mutex
	lines records.Lines
	done  context.Context
	end   context.CancelFunc
}

func newReader(ctx context.Context) *reader {
	done, end := context.WithCancel(ctx)
	return &reader{lines: records.Lines{}, done: done, end: end}
}

func (r *reader) read(messages <-chan *sarama.ConsumerMessage, kept func(*sarama.ConsumerMessage)) {
	for {
		select {
		case m, open := <-messages:
			if !open || !r.keep(m) {
				return
			}
			kept(m)
		case <-r.done.Done():
			return
		}
	}
}

// keep returns false when there were enough before.
func (r *reader) keep(m *sarama.ConsumerMessage) bool {
	r.lock.Lock()
	defer r.lock.Unlock()
	if len(r.lines) == *records.Count {
		return false
	}
	read := records.Record{Partition: m.Partition, Offset: m.Offset, Time: m.Timestamp, Key: m.Key, Value: m.Value}
	for _, h := range m.Headers {
		read.Headers = append(read.Headers, records.Header{Name: string(h.Key), Value: h.Value})
	}
	r.lines.Add(read)
	if len(r.lines) == *records.Count {
		r.end()
	}
	return true
}

func (r *reader) result() records.Lines {
	r.lock.Lock()
	defer r.lock.Unlock()
	if len(r.lines) < *records.Count {
		log.Fatalf("read %d of %d records in 240 s", len(r.lines), *records.Count)
	}
	return r.lines
}

// Setup, ConsumeClaim and Cleanup are called by the group's member.
func (r *reader) Setup(sarama.ConsumerGroupSession) error { return nil }

func (r *reader) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	r.read(claim.Messages(), func(m *sarama.ConsumerMessage) { session.MarkMessage(m, "") })
	return nil
}

func (r *reader) Cleanup(session sarama.ConsumerGroupSession) error {
	session.Commit()
	return nil
}
