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
	MarshalVT() ([]byte, error)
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
	data, err := b.MarshalVT()
	return mem.BufferSlice{mem.SliceBuffer(data)}, err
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
