//go:build linux

package main

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	pb "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

func TestDeadlineInterruptsALongStep(t *testing.T) {
	forEachClient(t, 1, func(_ *testing.T, f *fixture) {
		holder := f.start(f.agent.Socket, shortTTL, "--step", "3600")
		holder.awaitHeld()
		f.agent.Pause()
		holder.awaitExit(1, "lost:")
	})
}

// The request repeats the state HELD, which is neither a second grant nor a loss.
func TestRequestToReleaseChangesNothing(t *testing.T) {
	forEachClient(t, 1, func(t *testing.T, f *fixture) {
		holder := f.start(f.agent.Socket, longTTL)
		holder.awaitHeld()
		if held, err := f.agent.Client.AskRelease(t.Context(), lockName, "a deployment"); err != nil || !held {
			t.Fatalf("AskRelease: %v, %v", held, err)
		}
		holder.awaitHeldAfter(now() + uint64(time.Second/2))
	})
}

// lingeringAgent answers End, but leaves the stream open. That is how the agent looks through Ruby's gRPC.
type lingeringAgent struct {
	pb.UnimplementedRaftLockServer
	waited chan time.Duration // from Ended until the client cancels the call
}

func (a lingeringAgent) Session(stream pb.RaftLock_SessionServer) error {
	for {
		request, err := stream.Recv()
		if err != nil {
			return err
		}
		if request.GetEnd() != nil {
			break
		}
	}
	err := stream.Send(&pb.SessionResponse{Response: &pb.SessionResponse_Ended{Ended: &pb.Ended{}}})
	sent := time.Now()
	<-stream.Context().Done()
	a.waited <- time.Since(sent)
	return err
}

func TestReleaseReturnsAtEnded(t *testing.T) {
	forEachClient(t, 1, func(t *testing.T, f *fixture) {
		agent, server, listener := lingeringAgent{waited: make(chan time.Duration, 1)}, grpc.NewServer(), f.listen()
		pb.RegisterRaftLockServer(server, agent)
		go func() { _ = server.Serve(listener) }()
		defer server.Stop()
		f.start(listener.Addr().String(), longTTL, "--timeout", "1").awaitExit(1, "not acquired: timed out")
		select {
		case waited := <-agent.waited:
			if waited > endTimeout*3/4 {
				t.Errorf("the client waited for %v after Ended", waited)
			}
		case <-time.After(waitTimeout):
			t.Error("the client sent no End")
		}
	})
}

// With gRPC's own back-off, the ninth attempt comes after about 70 s.
func TestChannelKeepsReconnecting(t *testing.T) {
	forEachClient(t, 1, func(t *testing.T, f *fixture) {
		listener := f.listen()
		socket := listener.Addr().String()
		if i := slices.Index(f.command, "lock.py"); i >= 0 {
			const script = "import grpc, lock, sys; grpc.channel_ready_future(lock.connect(sys.argv[1])).result()"
			devagent.Run(t, exec.Command(f.command[0], append(f.command[1:i:i], "-c", script, socket)...))
		} else {
			conn, err := Connect(socket)
			must(t, err)
			defer conn.Close()
			conn.Connect()
		}
		defer time.AfterFunc(40*time.Second, func() { _ = listener.Close() }).Stop()
		for attempts := range 9 {
			conn, err := listener.Accept()
			if err != nil {
				t.Fatalf("only %d attempts to connect: %v", attempts, err)
			}
			_ = conn.Close()
		}
	})
}

func TestRefusalsAreReported(t *testing.T) {
	forEachClient(t, 1, func(t *testing.T, f *fixture) {
		refused := func(socket string, ttl time.Duration, reason string) {
			if got := f.start(socket, ttl).awaitExit(1, "not acquired:"); !strings.Contains(got, reason) {
				t.Errorf("got %q, want %s", got, reason)
			}
		}
		refused(f.agent.Socket, 25*time.Hour, "INVALID") // of Open
		readOnly := devagent.StartCluster(t, devagent.Config{Bin: bin, Voters: 1, Dev: true, Policy: "rules: [{who: anyone, may: [read]}]"})
		refused(readOnly.Hosts[0].Socket, longTTL, "DENIED") // of Acquire
	})
}
