package daemon

import (
	"context"
	"errors"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/errortext"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// failsWith repeats a call with a short timeout until its error matches want, and returns the error's text.
func failsWith(t *testing.T, want error, call func(context.Context) error) string {
	t.Helper()
	for patient := within(t); ; {
		ctx, cancel := context.WithTimeout(patient, 100*time.Millisecond)
		err := call(ctx)
		cancel()
		if errors.Is(err, want) {
			return err.Error()
		}
		if patient.Err() != nil {
			t.Fatalf("got %v, want %v", err, want)
		}
	}
}

// callsOf returns calls of a new client that need a new session, and no session.
func callsOf(t *testing.T, socket string) []func(context.Context) error {
	client, err := raftlock.NewClient(raftlock.WithSocket(socket), raftlock.WithGrace(0))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	return []func(context.Context) error{
		func(ctx context.Context) error { _, err := client.Lock(ctx, "a"); return err },
		func(ctx context.Context) error {
			_, err := client.Acquire(ctx, raftlock.PlainAcquire{Lock: "a", Owner: "job", TTL: time.Minute})
			return err
		},
	}
}

func TestADrainIsNeitherAFullQueueNorAMissingAgent(t *testing.T) {
	o := alone(t)
	reached := whenReached(t, &o)
	defer start(t, o)()
	reached()
	old := openSession(within(t), t, o)
	defer old.Close(within(t))
	conn, err := grpc.NewClient("unix:"+o.AdminSocket, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := api.NewAdminClient(conn).Drain(within(t), &api.DrainRequest{}); err != nil {
		t.Fatal(err)
	}
	try := func(ctx context.Context) error { _, err := old.TryLock(ctx, "a"); return err }
	for _, call := range append(callsOf(t, o.Socket), try) {
		got := failsWith(t, raftlock.ErrQueueFull, call)
		if !strings.Contains(got, errortext.Drained) || strings.Contains(got, "queue full") || strings.Contains(got, "no connection") {
			t.Errorf("got %q", got)
		}
	}
}

func TestAnOldSocketFileIsNotBlamedOnThePath(t *testing.T) {
	socket := alone(t).Socket
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: socket})
	if err != nil {
		t.Fatal(err)
	}
	l.SetUnlinkOnClose(false)
	_ = l.Close()
	for _, call := range callsOf(t, socket) {
		if got := failsWith(t, syscall.ECONNREFUSED, call); !strings.Contains(got, errortext.DeadSocket) || strings.Contains(got, "RAFTLOCK_SOCKET") {
			t.Errorf("got %q", got)
		}
	}
}
