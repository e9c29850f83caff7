// Package records has what the Go drivers share: the records, the report of a reader and the command
// line. tests/src/records.rs describes them.
package records

import (
	"context"
	"crypto/sha256"
	"flag"
	"fmt"
	"log"
	"math/rand"
	"os"
	"sort"
	"strings"
	"time"
)

const alphabet = "abcdefghijklmnopqrstuvwxyz234567"

const loadBytes = 1024

var (
	// noise is longer than a batch, so that no batch compresses.
	noise   []byte
	noiseAt int
)

// LoadValue returns the value of the next record of a load.
func LoadValue() []byte {
	if noise == nil {
		noise = make([]byte, 4<<20)
		rand.New(rand.NewSource(1)).Read(noise)
	}
	noiseAt = (noiseAt + loadBytes) % len(noise)
	return noise[noiseAt : noiseAt+loadBytes]
}

// The arguments of the driver.
var (
	Topic      = flag.String("topic", "", "topic")
	Partitions = flag.Int("partitions", 1, "partitions of the topic")
	Count      = flag.Int("count", 0, "records")
	Codec      = flag.String("codec", "none", "compression")
	Group      = flag.String("group", "", "consumer group")
	Rack       = flag.String("rack", "", "zone of a share consumer")
	Reset      = flag.String("reset", "earliest", "where to begin without an offset")
	bootstrap  = flag.String("bootstrap", "", "host:port,…")
	seed       = flag.Int64("seed", 0, "seed of the records")
	idempotent = flag.String("idempotent", "false", "true or false")
	pause      = flag.Int64("pause", 0, "milliseconds after each record")
	until      = flag.String("pause-until", "", "a file that ends the pauses")
	retries    = flag.String("retries", "many", "many or default")
	settings   = flag.String("settings", "", "settings of the library for a load: name=value …")
)

// Brokers are the addresses to begin with.
func Brokers() []string { return strings.Split(*bootstrap, ",") }

// Idempotent says whether the producer must be.
func Idempotent() bool { return *idempotent == "true" }

// Retries returns `many`, unless the command line asks for the library's default.
func Retries(many, byDefault int) int {
	if *retries == "default" {
		return byDefault
	}
	return many
}

// Load calls `write` once for each pause. A late call does not delay the next ones.
func Load(write func()) {
	for due := time.Now(); ; due = due.Add(time.Duration(*pause) * time.Millisecond) {
		time.Sleep(time.Until(due))
		write()
	}
}

// Set sets the flags that --settings names. A driver defines them for its load, called as in the library.
func Set() {
	for _, setting := range strings.Fields(*settings) {
		name, value, _ := strings.Cut(setting, "=")
		if err := flag.Set(name, value); err != nil {
			log.Fatal(err)
		}
	}
}

// Header is one of a record's.
type Header struct {
	Name  string
	Value []byte
}

// Record is one as drivers write and read it; Offset is known to readers.
type Record struct {
	Partition  int32
	Offset     int64
	Time       time.Time
	Key, Value []byte
	Headers    []Header
}

type at struct {
	partition int32
	offset    int64
}

// Lines of the records that were read, by their place.
type Lines map[at]string

// Driver does what a driver is asked for. Admin is nil where the library has no methods for it. Load, Copy and Share do not end.
type Driver struct {
	Produce func(context.Context)
	Consume func(context.Context) Lines
	Group   func(context.Context) Lines
	Admin   func(context.Context)
	Load    func(context.Context)
	Copy    func(context.Context)
	Share   func(context.Context)
}

// Run does what the command line asks for.
func (d Driver) Run() {
	if err := flag.CommandLine.Parse(os.Args[2:]); err != nil {
		log.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 240*time.Second)
	defer cancel()
	switch mode := os.Args[1]; mode {
	case "produce":
		d.Produce(ctx)
		fmt.Printf("count=%d\n", *Count)
	case "consume":
		d.Consume(ctx).report()
	case "group":
		d.Group(ctx).report()
	case "admin":
		d.Admin(ctx)
		fmt.Println("done")
	case "load":
		d.Load(ctx)
	case "copy":
		d.Copy(ctx)
	case "share":
		d.Share(ctx)
	default:
		log.Fatalf("unknown mode %q", mode)
	}
}

// Each calls `write` with every record to write, and pauses after each.
func Each(write func(Record)) {
	for index := int64(0); index < int64(*Count); index++ {
		write(record(*seed, index))
		if _, err := os.Stat(*until); err != nil {
			time.Sleep(time.Duration(*pause) * time.Millisecond)
		}
	}
}

func record(seed, index int64) Record {
	r := Record{
		Partition: int32(index % int64(*Partitions)),
		Time:      time.UnixMilli(1_700_000_000_000 + seed*1000 + index*7),
	}
	if index%13 != 0 {
		r.Key = []byte(fmt.Sprintf("k%d-%d", seed, index))
	}
	if index%97 != 0 || index%13 == 0 {
		state := uint64(seed)*1_000_003 + uint64(index)
		r.Value = make([]byte, 1+index*7%400)
		for i := range r.Value {
			state = state*6364136223846793005 + 1442695040888963407
			r.Value[i] = alphabet[state>>59]
		}
	}
	if index%5 != 0 {
		r.Headers = []Header{{"seed", []byte(fmt.Sprint(seed))}, {"index", []byte(fmt.Sprint(index))}}
	}
	return r
}

// Add keeps the line of a record that was read.
func (l Lines) Add(r Record) {
	text := func(b []byte) string {
		if b == nil {
			return "-"
		}
		return string(b)
	}
	var headers []string
	for _, h := range r.Headers {
		headers = append(headers, h.Name+"="+string(h.Value))
	}
	l[at{r.Partition, r.Offset}] = fmt.Sprintf("%d\t%d\t%d\t%s\t%s\t%s\n", r.Partition, r.Offset,
		r.Time.UnixMilli(), text(r.Key), text(r.Value), strings.Join(headers, ","))
}

// Ends has, per partition, the offset behind the last line.
func (l Lines) Ends() map[int32]int64 {
	ends := map[int32]int64{}
	for a := range l {
		ends[a.partition] = max(ends[a.partition], a.offset+1)
	}
	return ends
}

func (l Lines) report() {
	order := make([]at, 0, len(l))
	for a := range l {
		order = append(order, a)
	}
	sort.Slice(order, func(i, j int) bool {
		if order[i].partition != order[j].partition {
			return order[i].partition < order[j].partition
		}
		return order[i].offset < order[j].offset
	})
	digest := sha256.New()
	var ranges []string
	for i := 0; i < len(order); {
		j := i
		for ; j < len(order) && order[j].partition == order[i].partition; j++ {
			digest.Write([]byte(l[order[j]]))
		}
		ranges = append(ranges, fmt.Sprintf("%d:%d-%d", order[i].partition, order[i].offset, order[j-1].offset+1))
		i = j
	}
	fmt.Printf("count=%d ranges=%s sha256=%x\n", len(order), strings.Join(ranges, ","), digest.Sum(nil))
}
