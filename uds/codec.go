package uds

import (
	"errors"
	"fmt"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

const (
	// prefixBytes is the size of the prefix of each gRPC message on the wire.
	prefixBytes = 5
	// fieldBytes is the most memory that one decoded field can need, in addition to its wire size. For
	// example, two bytes on the wire can become an empty struct in a list.
	fieldBytes = 128
	// fieldsMax is how many fields a request may have. The longest Reconcile message of an SDK has
	// a quarter of that.
	fieldsMax = 1 << 17
	// depthMax is the recursion limit of countFields. No valid request is nested that deeply.
	depthMax = 16
)

// message pairs a protobuf message with its call, so that the codec can count the message's memory.
type message struct {
	call *meteredCall
	body any
}

// codec is gRPC's protobuf codec, but it also adds the size of each message to its call's memory
// use.
type codec struct{}

// Name implements encoding.CodecV2.
func (codec) Name() string { return "proto" }

// Marshal implements encoding.CodecV2. It avoids gRPC's buffer pool, which would round 33 KiB up to
// 1 MiB.
func (codec) Marshal(v any) (mem.BufferSlice, error) {
	m := v.(*message)
	data, err := proto.Marshal(m.body.(proto.Message))
	if err != nil {
		return nil, err
	}
	c := m.call
	c.meter.mu.Lock()
	defer c.meter.mu.Unlock()
	c.count(c.out.add(prefixBytes + len(data)))
	return mem.BufferSlice{mem.SliceBuffer(data)}, nil
}

// Unmarshal implements encoding.CodecV2. It counts the memory of the decoded message before
// allocating it.
func (codec) Unmarshal(data mem.BufferSlice, v any) error {
	m := v.(*message)
	body := m.body.(proto.Message)
	whole := data.MaterializeToBuffer(mem.NopBufferPool{})
	defer whole.Free()
	wire := whole.ReadOnlyData()
	fields := countFields(wire, body.ProtoReflect().Descriptor(), depthMax)
	if fields > fieldsMax {
		return fmt.Errorf("the request has %d fields; at most %d are allowed", fields, fieldsMax)
	}
	// A small request is decoded even after its call has ended: it may be a release.
	if cost := len(wire) + fields*fieldBytes; !m.call.decode(len(wire), cost) && cost > callBytes {
		return errors.New("the call has ended")
	}
	return proto.Unmarshal(wire, body)
}

// decode replaces a request's wire size by its decoded size (cost) in the call's memory count. It
// reports false if the call has ended.
func (c *meteredCall) decode(length, cost int) bool {
	c.meter.mu.Lock()
	defer c.meter.mu.Unlock()
	wire := prefixBytes + length
	if c.compressed {
		wire = c.in.wire // the length on the wire is not known
	}
	c.decoded += cost
	return c.count(cost - c.in.take(wire))
}

// forgetRequest subtracts the memory of a stream's previous request when the handler reads the next
// one.
func (c *meteredCall) forgetRequest() {
	c.meter.mu.Lock()
	defer c.meter.mu.Unlock()
	c.count(-c.decoded)
	c.decoded = 0
}

// countFields counts the fields of an encoded message, including those of nested messages. Eight
// bytes of a packed list count as one field. Like the decoder, it stops at malformed data.
func countFields(wire []byte, of protoreflect.MessageDescriptor, depth int) (fields int) {
	for len(wire) > 0 {
		number, kind, tag := protowire.ConsumeTag(wire)
		if tag < 0 {
			break
		}
		n := protowire.ConsumeFieldValue(number, kind, wire[tag:])
		if n < 0 {
			break
		}
		value := wire[tag : tag+n]
		wire = wire[tag+n:]
		fields++
		if kind != protowire.BytesType {
			continue
		}
		switch field := of.Fields().ByNumber(number); {
		case field == nil:
		case field.Message() != nil && depth == 0:
			fields += n
		case field.Message() != nil:
			inner, _ := protowire.ConsumeBytes(value)
			fields += countFields(inner, field.Message(), depth-1)
		case field.IsPacked():
			fields += n / 8
		}
	}
	return fields
}
