package raftlock

import (
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
)

// codec encodes the client's messages. gRPC would take the codec that is registered as "proto" for the whole process,
// and an application may have replaced that with one that knows only its own messages.
type codec struct{}

// Name is empty, so that the content type is application/grpc, without a subtype.
func (codec) Name() string { return "" }

// Marshal takes the memory for a large message from gRPC's pool.
func (codec) Marshal(v any) (mem.BufferSlice, error) {
	message, sized := v.(proto.Message), proto.MarshalOptions{UseCachedSize: true}
	size := proto.Size(message)
	if mem.IsBelowBufferPoolingThreshold(size) {
		small, err := sized.Marshal(message)
		return mem.BufferSlice{mem.SliceBuffer(small)}, err
	}
	pool := mem.DefaultBufferPool()
	large := pool.Get(size)
	_, err := sized.MarshalAppend((*large)[:0], message)
	return mem.BufferSlice{mem.NewBuffer(large, pool)}, err
}

// joined has the memory for messages that arrive in pieces. gRPC's own pool would clear a whole MiB for one of 33 KiB.
var joined = mem.NewTieredBufferPool()

// Unmarshal copies data only if it is in several pieces.
func (codec) Unmarshal(data mem.BufferSlice, v any) error {
	whole := data.MaterializeToBuffer(joined)
	defer whole.Free()
	return proto.Unmarshal(whole.ReadOnlyData(), v.(proto.Message))
}
