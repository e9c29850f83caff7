// An example of Ottla's C library through cgo. It stores a record in memory, and reads it in a group.
package main

// #cgo pkg-config: ottla
// #include <stdlib.h>
// #include <ottla.h>
import "C"

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"unsafe"
)

// The context is checked between two waits.
const waitSliceMs = 100

// await runs a call, and passes its result to read unless that is nil. The result is valid only within read.
func await(ctx context.Context, call C.ottla_call, read func(*C.ottla_result)) error {
	defer C.ottla_release(call)
	for ctx.Err() == nil {
		result := C.ottla_wait(call, waitSliceMs)
		if result == nil {
			continue
		}
		if result.error != C.OTTLA_OK {
			return errors.New(C.GoString(result.message))
		}
		if read != nil {
			read(result)
		}
		return nil
	}
	return ctx.Err()
}

func awaitHandle(ctx context.Context, call C.ottla_call) (handle C.ottla_handle, err error) {
	err = await(ctx, call, func(result *C.ottla_result) { handle = result.handle })
	return handle, err
}

// closeHandle ignores an interrupt, because a close is bounded.
func closeHandle(handle C.ottla_handle) {
	if err := await(context.Background(), C.ottla_close(handle), nil); err != nil {
		log.Print(err)
	}
}

func send(ctx context.Context, instance C.ottla_handle, topic *C.char, value []byte) error {
	producer, err := awaitHandle(ctx, C.ottla_producer(instance, nil))
	if err != nil {
		return err
	}
	defer closeHandle(producer)
	// The rules of cgo forbid a pointer to Go's memory inside the record.
	data := C.CBytes(value)
	defer C.free(data)
	record := C.ottla_record{partition: -1, timestamp: -1}
	record.value = C.ottla_bytes{data: (*C.char)(data), length: C.int64_t(len(value))}
	return await(ctx, C.ottla_send(producer, topic, &record, 1), nil)
}

func receive(ctx context.Context, instance C.ottla_handle, topic *C.char) (values [][]byte, err error) {
	group := C.CString("readers")
	defer C.free(unsafe.Pointer(group))
	topics := []*C.char{topic, nil}
	consumer, err := awaitHandle(ctx, C.ottla_consumer(instance, group, &topics[0], nil))
	if err != nil {
		return nil, err
	}
	defer closeHandle(consumer)
	err = await(ctx, C.ottla_poll(consumer, 60_000, 0), func(result *C.ottla_result) {
		for _, record := range unsafe.Slice(result.records, result.count) {
			values = append(values, C.GoBytes(unsafe.Pointer(record.value.data), C.int(record.value.length)))
		}
	})
	if err != nil {
		return nil, err
	}
	return values, await(ctx, C.ottla_commit(consumer), nil)
}

func run(ctx context.Context) error {
	url := C.CString("memory:")
	defer C.free(unsafe.Pointer(url))
	topic := C.CString("greetings")
	defer C.free(unsafe.Pointer(topic))

	instance, err := awaitHandle(ctx, C.ottla_open(url, nil))
	if err != nil {
		return err
	}
	defer closeHandle(instance)
	if err := send(ctx, instance, topic, []byte("hello")); err != nil {
		return err
	}
	values, err := receive(ctx, instance, topic)
	for _, value := range values {
		fmt.Printf("%s\n", value)
	}
	return err
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx); err != nil {
		log.Fatal(err)
	}
}
