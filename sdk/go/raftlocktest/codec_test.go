package raftlocktest_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/sdk/go/raftlocktest"
)

var errNotMine = errors.New("this codec knows only the application's messages")

type oldCodec struct{}

func (oldCodec) Name() string                { return "proto" }
func (oldCodec) Marshal(any) ([]byte, error) { return nil, errNotMine }
func (oldCodec) Unmarshal([]byte, any) error { return errNotMine }

type newCodec struct{ oldCodec }

func (newCodec) Marshal(any) (mem.BufferSlice, error) { return nil, errNotMine }
func (newCodec) Unmarshal(mem.BufferSlice, any) error { return errNotMine }

// The client works if the application has replaced gRPC's codec, on a session's connection and on the shared one.
func TestApplicationsCodecIsNotUsed(t *testing.T) {
	for name, register := range map[string]func(){
		"Codec":   func() { encoding.RegisterCodec(oldCodec{}) },
		"CodecV2": func() { encoding.RegisterCodecV2(newCodec{}) },
	} {
		t.Run(name, func(t *testing.T) {
			usual := encoding.GetCodecV2("proto")
			t.Cleanup(func() { encoding.RegisterCodecV2(usual) })
			register()
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			client := raftlocktest.Start(t).Client()
			large := strings.Repeat("x", 900) // with the name, enough for a buffer from gRPC's pool
			name := strings.Repeat("n", 200)
			lock, err := client.Lock(ctx, name, raftlock.WithMetadata(map[string]string{"k": large}))
			if err != nil {
				t.Fatal(err)
			}
			info, err := client.Get(ctx, name)
			if err != nil || info.Metadata["k"] != large {
				t.Errorf("Get: %+v, %v", info, err)
			}
			expect(t, lock.Unlock(ctx), nil)
		})
	}
}
