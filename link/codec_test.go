package link

import (
	"testing"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/raftlock/raftlock/link/linkpb"
)

// Agents of older versions use gRPC's own codec. Each side must read what the other one writes,
// whichever field is set.
func TestCodecAgreesWithGRPCs(t *testing.T) {
	ours := newCodec()
	for _, empty := range []proto.Message{&linkpb.UpBatch{}, &linkpb.DownBatch{}} {
		for _, want := range withEachField(empty.ProtoReflect(), 7) {
			for _, way := range []struct {
				marshal   func(any) (mem.BufferSlice, error)
				unmarshal func(mem.BufferSlice, any) error
			}{{ours.Marshal, ours.CodecV2.Unmarshal}, {ours.CodecV2.Marshal, ours.Unmarshal}} {
				got := want.New().Interface()
				data, err := way.marshal(want.Interface())
				if err == nil {
					err = way.unmarshal(data, got)
				}
				for _, buffer := range data {
					clear(buffer.ReadOnlyData()) // gRPC uses it again
				}
				if err != nil || !proto.Equal(got, want.Interface()) {
					t.Errorf("%v became %v, %v", want.Interface(), got, err)
				}
			}
		}
	}
}

func TestCodecEncodesANilMessageAsAnEmptyOne(t *testing.T) {
	sent := &linkpb.UpBatch{Frames: []*Up{{Frame: &linkpb.Up_Query{Query: &linkpb.Query{Id: 1, Query: &linkpb.Query_Get{}}}}}}
	var got linkpb.UpBatch
	data, err := newCodec().Marshal(sent)
	if err == nil {
		err = proto.Unmarshal(data.Materialize(), &got)
	}
	if err != nil || len(got.Frames) != 1 || got.Frames[0].GetQuery().GetGet() == nil {
		t.Errorf("%v, %v", &got, err)
	}
}

// withEachField returns messages of the same type as empty. Each has a value in another field, down to
// a depth: some messages can contain themselves.
func withEachField(empty protoreflect.Message, depth int) (all []protoreflect.Message) {
	if depth == 0 {
		return nil
	}
	fields := empty.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		for _, v := range valuesFor(empty, f, depth) {
			m := empty.New()
			if all = append(all, m); f.IsList() {
				m.Mutable(f).List().Append(v)
			} else {
				m.Set(f, v)
			}
		}
	}
	return all
}

func valuesFor(in protoreflect.Message, f protoreflect.FieldDescriptor, depth int) (all []protoreflect.Value) {
	zero := in.NewField(f)
	if f.IsList() {
		zero = zero.List().NewElement()
	}
	all = append(all, zero)
	if f.Message() != nil {
		for _, m := range withEachField(zero.Message(), depth-1) {
			all = append(all, protoreflect.ValueOf(m))
		}
		return all
	}
	return append(all, protoreflect.ValueOf(map[protoreflect.Kind]any{
		protoreflect.BoolKind: true, protoreflect.EnumKind: protoreflect.EnumNumber(1),
		protoreflect.StringKind: "größe", protoreflect.BytesKind: []byte{0xff},
		protoreflect.Int32Kind: int32(-1), protoreflect.Sint32Kind: int32(-1), protoreflect.Uint32Kind: uint32(1 << 31),
		protoreflect.Int64Kind: int64(-1), protoreflect.Uint64Kind: uint64(1 << 63), protoreflect.Fixed64Kind: uint64(1 << 63),
	}[f.Kind()]))
}
