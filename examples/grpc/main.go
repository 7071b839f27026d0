//go:build linux

// This program holds a lock that the agent renews, with nothing but generated gRPC stubs. It is
// meant to be ported: the comments name the seven duties of docs/grpc.md where they are kept.
//
//	go run ./examples/grpc --work 3 report
//
// It exits with 1 if it does not get the lock, or loses it.
package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"

	pb "github.com/raftlock/raftlock/api/raftlock/v1"
)

// endTimeout limits the wait for the agent's answer to End.
const endTimeout = 2 * time.Second

// now reads the agent's clock, in nanoseconds. Unlike Go's monotonic clock, it also runs while the
// host is suspended.
func now() uint64 {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts); err != nil {
		panic(err)
	}
	return uint64(ts.Nano())
}

// Connect returns a connection to the agent, which any number of locks can share.
func Connect(socket string) (*grpc.ClientConn, error) {
	// By default, calls can fail for up to two minutes after the agent is back.
	params := grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: 20 * time.Second}
	params.Backoff.MaxDelay = time.Second
	return grpc.NewClient("unix:"+socket, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithConnectParams(params))
}

// A Lock is one acquisition, on a stream of its own. It is safe for concurrent use.
type Lock struct {
	// Token is the fencing token. Send it with every write.
	Token uint64

	ctx  context.Context         // ends when the lock is lost or released
	lose context.CancelCauseFunc // ends ctx for good; the first cause stays

	granted      chan struct{} // closed at the grant
	ended        chan struct{} // closed at Ended, or at the stream's end
	sendEnd      func()
	cancelStream func()

	mu       sync.Mutex
	deadline uint64 // on the clock of now; 0 until the grant
}

// Acquire waits for the lock until ctx ends. After that wait, ctx has no effect on the lock.
func Acquire(ctx context.Context, client pb.RaftLockClient, name string, ttl time.Duration) (*Lock, error) {
	// Duty 6: the stream must not end with ctx, or it could not carry End.
	streamCtx, cancelStream := context.WithCancel(context.Background())
	end := make(chan struct{})
	l := &Lock{
		granted:      make(chan struct{}),
		ended:        make(chan struct{}),
		sendEnd:      sync.OnceFunc(func() { close(end) }),
		cancelStream: cancelStream,
	}
	l.ctx, l.lose = context.WithCancelCause(context.Background())

	go func() {
		defer close(l.ended)
		started := now()
		stream, err := client.Session(streamCtx) // blocks if the agent is frozen
		if err != nil {
			l.lose(err)
			return
		}
		go send(stream, name, ttl, end)
		l.receive(stream, started)
	}()

	select {
	case <-l.granted:
	case <-l.ctx.Done():
	case <-ctx.Done():
		l.lose(context.Cause(ctx))
	}
	if err := l.Check(); err != nil { // Duty 4: even the grant can arrive after its deadline.
		l.Release() // Duty 6: leave the queue.
		return nil, err
	}
	go l.watchDeadline()
	return l, nil
}

// Check returns nil if the lock is held, and otherwise why it is not. Call it before each step of
// the work.
func (l *Lock) Check() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.checkLocked()
}

// Context returns a context that ends soon after the lock is lost. Use it to interrupt a step.
func (l *Lock) Context() context.Context { return l.ctx }

// Release ends the session. Call it when the work has stopped, also after a loss. If the agent
// does not answer, the lock expires after its TTL.
func (l *Lock) Release() {
	// Duty 6: stop relying on the lock, send End, and let it arrive before the stream is cancelled.
	l.lose(errors.New("the lock was released"))
	l.sendEnd()
	select {
	case <-l.ended:
	case <-time.After(endTimeout):
	}
	l.cancelStream()
}

// send is the stream's only writer. It ignores errors: after one, Recv returns the cause.
func send(stream pb.RaftLock_SessionClient, name string, ttl time.Duration, end <-chan struct{}) {
	// Duty 1: send Open and Acquire at once.
	open := &pb.Open{Seq: 1, Session: random(16), Secret: random(32), TtlNanos: uint64(ttl), ClockNanos: now()}
	acquire := &pb.Acquire{Seq: 2, Lock: name}
	_ = stream.Send(&pb.SessionRequest{Request: &pb.SessionRequest_Open{Open: open}})
	_ = stream.Send(&pb.SessionRequest{Request: &pb.SessionRequest_Acquire{Acquire: acquire}})
	for {
		select {
		case <-time.After(ttl / 9): // Duty 2: send heartbeats, also while waiting.
			beat := &pb.Beat{ClockNanos: now()}
			_ = stream.Send(&pb.SessionRequest{Request: &pb.SessionRequest_Beat{Beat: beat}})
		case <-end:
			_ = stream.Send(&pb.SessionRequest{Request: &pb.SessionRequest_End{End: &pb.End{}}})
			return
		case <-stream.Context().Done():
			return
		}
	}
}

func random(size int) []byte {
	b := make([]byte, size)
	_, _ = rand.Read(b) // it never fails
	return b
}

// receive reads the stream until Ended or its end, also after a loss.
func (l *Lock) receive(stream pb.RaftLock_SessionClient, started uint64) {
	for {
		response, err := stream.Recv()
		if err != nil {
			l.lose(fmt.Errorf("the stream ended: %w", err)) // Duty 5: even an orderly end is a loss.
			return
		}
		l.handle(response, started)
		if response.GetEnded() != nil { // Duty 6: some libraries report the stream's end only later.
			return
		}
	}
}

// handle applies one response, and ignores the kinds that it does not know.
func (l *Lock) handle(response *pb.SessionResponse, started uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch r := response.Response.(type) {
	case *pb.SessionResponse_Attached:
		if r.Attached.Reason != pb.Reason_REASON_OK { // Duty 5: a refusal is final.
			l.lose(fmt.Errorf("%v: %s", r.Attached.Reason, r.Attached.Detail))
		} else if clock := r.Attached.ClockNanos; clock < started || clock > now() { // Duty 3: compare the clocks.
			l.lose(errors.New("the agent's clock differs from this process's"))
		}
	case *pb.SessionResponse_Answer:
		if r.Answer.Reason != pb.Reason_REASON_OK { // Duty 5: a refusal is final.
			l.lose(fmt.Errorf("%v: %s", r.Answer.Reason, r.Answer.Detail))
		} else {
			l.updateLocked(r.Answer.Standing)
		}
	case *pb.SessionResponse_Update:
		l.updateLocked(r.Update.Standing)
	case *pb.SessionResponse_Lease:
		// Duty 4: a lease extends only a granted lock whose deadline has not passed.
		if l.Token != 0 && l.checkLocked() == nil {
			l.deadline = max(l.deadline, r.Lease.DeadlineNanos)
		}
	case *pb.SessionResponse_Ended: // Duty 5: the lock ends with its session.
		l.lose(fmt.Errorf("the session ended: %v", r.Ended.Reason))
	}
}

func (l *Lock) updateLocked(s *pb.Standing) {
	switch {
	case s.GetRevoked(): // Duty 5: the state may still be HELD, but leases no longer cover this lock.
		l.lose(errors.New("the lock was revoked"))
	case s.GetState() == pb.Standing_STATE_GONE: // Duty 5: the hold or the wait is over.
		l.lose(fmt.Errorf("the lock is gone: %v", s.Reason))
	case s.GetState() == pb.Standing_STATE_HELD && l.Token == 0: // Duty 4: the grant has the first deadline.
		l.Token, l.deadline = s.Token, s.DeadlineNanos
		close(l.granted)
	}
}

func (l *Lock) checkLocked() error {
	// Duty 4: read the clock at each use. After a pause, the work may run before any timer does.
	if now() >= l.deadline {
		l.lose(errors.New("the lock was not renewed in time"))
	}
	return context.Cause(l.ctx)
}

// watchDeadline is the timer of duty 4. A frozen agent sends nothing that would end l.ctx.
func (l *Lock) watchDeadline() {
	for l.Check() == nil {
		l.mu.Lock()
		left := time.Duration(l.deadline) - time.Duration(now())
		l.mu.Unlock()
		select {
		case <-time.After(left):
		case <-l.ctx.Done():
		}
	}
}

// The rest of this file is an application that uses the lock.

var (
	ttlFlag     = flag.Float64("ttl", 10, "the lock's TTL, in `seconds`")
	timeoutFlag = flag.Float64("timeout", 30, "how many `seconds` to wait for the lock")
	workFlag    = flag.Float64("work", 3, "how many `seconds` to work")
	stepFlag    = flag.Float64("step", 1, "how many `seconds` one step of the work takes")
)

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

func main() {
	flag.Parse()
	if flag.NArg() != 1 {
		fmt.Fprintf(os.Stderr, "want one lock name after the flags, got %q\n", flag.Args())
		os.Exit(2)
	}
	if err := run(flag.Arg(0)); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	fmt.Println("done")
}

func run(name string) error {
	// Duty 7: the process that works connects to the agent's socket itself.
	conn, err := Connect(cmp.Or(os.Getenv("RAFTLOCK_SOCKET"), "/run/raftlock.sock"))
	if err != nil {
		return fmt.Errorf("not acquired: %w", err)
	}
	defer conn.Close()

	ctx, cancel := context.WithTimeoutCause(context.Background(), seconds(*timeoutFlag), errors.New("timed out"))
	defer cancel()
	lock, err := Acquire(ctx, pb.NewRaftLockClient(conn), name, seconds(*ttlFlag))
	if err != nil {
		return fmt.Errorf("not acquired: %w", err)
	}
	defer lock.Release()
	fmt.Println("acquired with token", lock.Token)
	return work(lock, seconds(*workFlag), seconds(*stepFlag))
}

// work checks the lock before each step, and after the last one.
func work(lock *Lock, duration, step time.Duration) error {
	started := now()
	for {
		at := now() // read before the check, so that the line below is true even after a pause
		if err := lock.Check(); err != nil {
			return fmt.Errorf("lost: %w", err)
		}
		fmt.Println("held at", at)
		if time.Duration(at-started) >= duration {
			return nil
		}
		select {
		case <-time.After(step): // real work goes here, with lock.Context() and lock.Token
		case <-lock.Context().Done():
		}
	}
}
