// Driver for franz-go. The command line is described in tests/src/records.rs.
package main

import (
	"context"
	"log"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/clients/records"
)

func main() {
	records.Driver{Produce: produce, Consume: consume, Group: group, Admin: admin, Load: load, Copy: copyTopic, Share: share}.Run()
}

func open(options ...kgo.Opt) *kgo.Client {
	// Brokers die, also before their first answer to a connection. The client would take that for wrong settings of TLS
	// or SASL, and give up.
	options = append(options, kgo.AlwaysRetryEOF(), kgo.SeedBrokers(records.Brokers()...))
	client, err := kgo.NewClient(append(options, loginOptions()...)...)
	if err != nil {
		log.Fatal(err)
	}
	return client
}

func produce(ctx context.Context) {
	codecs := map[string]kgo.CompressionCodec{
		"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
		"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	}
	options := []kgo.Opt{
		kgo.ProducerBatchCompression(codecs[*records.Codec]),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(5 * time.Millisecond),
	}
	if !records.Idempotent() {
		options = append(options, kgo.DisableIdempotentWrite())
	}
	client := open(options...)
	records.Each(func(r records.Record) {
		message := &kgo.Record{Topic: *records.Topic, Partition: r.Partition, Timestamp: r.Time, Key: r.Key, Value: r.Value}
		for _, h := range r.Headers {
			message.Headers = append(message.Headers, kgo.RecordHeader{Key: h.Name, Value: h.Value})
		}
		client.Produce(ctx, message, func(_ *kgo.Record, err error) {
			if err != nil {
				log.Fatal(err)
			}
		})
	})
	if err := client.Flush(ctx); err != nil {
		log.Fatal(err)
	}
	client.Close()
}

func load(ctx context.Context) {
	client := open(kgo.DefaultProduceTopic(*records.Topic))
	records.Load(func() {
		// Waits while the client has too many records.
		client.Produce(ctx, &kgo.Record{Value: records.LoadValue()}, func(_ *kgo.Record, err error) {
			if err != nil {
				log.Fatal(err)
			}
		})
	})
}

func consume(ctx context.Context) records.Lines {
	from := map[int32]kgo.Offset{}
	for p := int32(0); p < int32(*records.Partitions); p++ {
		from[p] = kgo.NewOffset().At(0)
	}
	client := open(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{*records.Topic: from}))
	defer client.Close()
	return read(ctx, client)
}

func group(ctx context.Context) records.Lines {
	client := open(kgo.ConsumerGroup(*records.Group), kgo.ConsumeTopics(*records.Topic), kgo.DisableAutoCommit(),
		kgo.ConsumeResetOffset(reset()))
	lines := read(ctx, client)
	commit(ctx, client, lines.Ends())
	client.LeaveGroup()
	client.Close()
	return lines
}

// reset says where to begin without an offset, or with one that does not exist any more.
func reset() kgo.Offset {
	if *records.Reset == "latest" {
		return kgo.NewOffset().AtEnd()
	}
	return kgo.NewOffset().AtStart()
}

func read(ctx context.Context, client *kgo.Client) records.Lines {
	lines := records.Lines{}
	var last error
	for len(lines) < *records.Count {
		fetches := client.PollRecords(ctx, *records.Count-len(lines))
		if ctx.Err() != nil {
			log.Fatalf("read %d of %d records in 240 s; last error: %v", len(lines), *records.Count, last)
		}
		fetches.EachError(func(topic string, p int32, err error) {
			// Without a topic it is about a broker, and the client continues by itself.
			if topic != "" {
				log.Fatalf("partition %d: %v", p, err)
			}
			last = err
		})
		fetches.EachRecord(func(r *kgo.Record) {
			read := records.Record{Partition: r.Partition, Offset: r.Offset, Time: r.Timestamp, Key: r.Key, Value: r.Value}
			for _, h := range r.Headers {
				read.Headers = append(read.Headers, records.Header{Name: h.Key, Value: h.Value})
			}
			lines.Add(read)
		})
	}
	return lines
}

func commit(ctx context.Context, client *kgo.Client, ends map[int32]int64) {
	offsets := map[int32]kgo.EpochOffset{}
	for p, end := range ends {
		offsets[p] = kgo.EpochOffset{Epoch: -1, Offset: end}
	}
	client.CommitOffsetsSync(ctx, map[string]map[int32]kgo.EpochOffset{*records.Topic: offsets},
		func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, answer *kmsg.OffsetCommitResponse, err error) {
			if err != nil {
				log.Fatal(err)
			}
			for _, t := range answer.Topics {
				for _, p := range t.Partitions {
					if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
						log.Fatal(err)
					}
				}
			}
		})
}
