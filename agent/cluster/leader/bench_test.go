package leader

import (
	"context"
	"fmt"
	"net"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm"
)

// BenchmarkForwarders measures what heartbeats and links cost a leader. Each of n agents has
// a link over loopback TCP, without TLS. In each round, every agent sends a heartbeat and gets
// its answer. (With a TTL of 10 s, an agent sends nine in 10 s.) The figures include the agents'
// ends of the links, because they are in the same process.
func BenchmarkForwarders(b *testing.B) {
	for _, n := range []int{100, 1000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			v := newVoter(b)
			l := v.start()
			b.Cleanup(v.stop)
			before := memory()
			links := linked(b, l, n)
			each := (memory() - before) / n
			number, used := uint64(0), processorTime(b)
			for b.Loop() {
				number++
				for _, u := range links {
					if err := u.Send([]*link.Up{{Frame: &linkpb.Up_Beat{Beat: &linkpb.Beat{Number: number}}}}); err != nil {
						b.Fatal(err)
					}
				}
				for _, u := range links {
					if _, err := u.Recv(); err != nil {
						b.Fatal(err)
					}
				}
			}
			used = processorTime(b) - used
			b.ReportMetric(float64(used.Microseconds())/float64(b.N*n), "cpu-µs/beat")
			b.ReportMetric(float64(each)/1024, "KiB/link")
		})
	}
}

// BenchmarkLeastTimes measures one look at the minimum times that are running, when none is due.
func BenchmarkLeastTimes(b *testing.B) {
	for _, n := range []int{1000, 100_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			v := newVoter(b)
			l := v.start()
			b.Cleanup(v.stop)
			l.mu.Lock()
			for i := range n {
				l.measure(fsm.TimedHold{Lock: fmt.Sprint("job", i), Token: uint64(i + 1), LeastNanos: uint64(24 * time.Hour)})
			}
			l.mu.Unlock()
			for b.Loop() {
				l.logElapsed(sweepInterval)
			}
		})
	}
}

// peers passes links to a leader, and answers nothing else.
type peers struct {
	link.Handler
	leader *Leader
}

func (p peers) Admit(*linkpb.Hello) *linkpb.Welcome { return &linkpb.Welcome{Version: link.VersionMax} }

func (p peers) Link(h *linkpb.Hello, _ *linkpb.Welcome, conn link.DownConn) { p.leader.Serve(h, conn) }

// linked returns the agents' ends of n links to a leader.
func linked(b *testing.B, l *Leader, n int) (links []link.UpConn) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- link.Serve(ctx, listener, peers{leader: l}) }()
	c := link.NewClient(func(ctx context.Context, addr string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "tcp", addr)
	})
	b.Cleanup(func() {
		c.Close()
		cancel()
		<-done
	})
	for i := range n {
		u, _, err := c.Dial(ctx, listener.Addr().String(), &linkpb.Hello{
			VersionMin: link.VersionMin, VersionMax: link.VersionMax, Agent: fmt.Sprint("agent", i), Incarnation: uint64(i + 1), Link: 1,
		})
		if err != nil {
			b.Fatal(err)
		}
		links = append(links, u)
	}
	return links
}

// memory returns how much memory the process uses, without garbage.
func memory() int {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc + m.StackInuse)
}

func processorTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
