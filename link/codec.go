package link

import (
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"

	"github.com/raftlock/raftlock/link/linkpb"
)

// codec encodes batches with generated code, and all other messages as gRPC does. The bytes are
// ordinary protobuf, so the other end may use either (decision 0023).
type codec struct{ encoding.CodecV2 }

func newCodec() codec { return codec{encoding.GetCodecV2(proto.Name)} }

type batch interface {
	SizeVT() int
	MarshalToSizedBufferVT([]byte) (int, error)
	UnmarshalVT([]byte) error
}

func batchOf(message any) batch {
	switch m := message.(type) {
	case *linkpb.UpBatch:
		return m
	case *linkpb.DownBatch:
		return m
	}
	return nil
}

// Marshal implements encoding.CodecV2.
func (c codec) Marshal(message any) (mem.BufferSlice, error) {
	b := batchOf(message)
	if b == nil {
		return c.CodecV2.Marshal(message)
	}
	// The encoder fills the buffer from its end. If a oneof has a nil message, SizeVT counts a byte
	// too many, and MarshalVT would return that byte too.
	data := make([]byte, b.SizeVT())
	n, err := b.MarshalToSizedBufferVT(data)
	return mem.BufferSlice{mem.SliceBuffer(data[len(data)-n:])}, err
}

// Unmarshal implements encoding.CodecV2. It copies the bytes, because gRPC reuses data.
func (c codec) Unmarshal(data mem.BufferSlice, message any) error {
	b := batchOf(message)
	if b == nil {
		return c.CodecV2.Unmarshal(data, message)
	}
	whole := data.MaterializeToBuffer(mem.DefaultBufferPool())
	defer whole.Free()
	return b.UnmarshalVT(whole.ReadOnlyData())
}
