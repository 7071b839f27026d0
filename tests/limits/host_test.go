package limits

import (
	"context"
	"errors"
	"flag"
	"log/slog"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// patience bounds one step. It is long, because the host may be busy.
const patience = 5 * time.Minute

var full = flag.Bool("full", false, "run the large tests at their full size")

// bin is the directory with the programs.
var bin string

func TestMain(m *testing.M) {
	needs.OnlyPackage(m, "limits")
	os.Exit(devagent.Main(m, "../..", &bin))
}

func scaled(limit int) int {
	if *full {
		return limit
	}
	return limit / 100
}

// A host is a forwarder with its cluster.
type host struct {
	*devagent.Member
	t       *testing.T
	ctx     context.Context
	cluster *devagent.Cluster
	kept    *raftlock.Lock // the neighbour's
}

// startHost turns the rate limit off, which would otherwise make the results depend on the machine's speed.
func startHost(t *testing.T, voters int, flags ...string) *host {
	needs.Long(t)
	c := devagent.StartCluster(t, devagent.Config{Bin: bin, Voters: voters})
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
	t.Cleanup(cancel)
	h := &host{t: t, ctx: ctx, cluster: c}
	h.Member = c.AddHost(t, append([]string{"--role", "forwarder", "--limit-rate", "off", "--limit-burst", "off"}, flags...)...)
	h.startNeighbour()
	return h
}

func (h *host) client() *raftlock.Client {
	c, err := raftlock.NewClient(raftlock.WithSocket(h.Socket), raftlock.WithGrace(0), raftlock.WithLogger(slog.New(slog.DiscardHandler)))
	must(h.t, err)
	h.t.Cleanup(func() { _ = c.Close() })
	return c
}

var must = devagent.Must

// startNeighbour fails the test if the neighbour loses its lock, or one of its calls fails.
func (h *host) startNeighbour() {
	c := h.client()
	var err error
	h.kept, err = c.Lock(h.ctx, "neighbour/kept")
	must(h.t, err)
	var slowest time.Duration
	var running sync.WaitGroup
	ctx, stop := context.WithCancel(context.Background())
	running.Go(func() {
		for tick := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-tick {
			l, err := c.Lock(ctx, "neighbour/passing")
			if err == nil {
				began := time.Now()
				err = l.Unlock(context.Background())
				slowest = max(slowest, time.Since(began))
			}
			if err != nil && ctx.Err() == nil {
				h.t.Errorf("the neighbour: %v", err)
				return
			}
		}
	})
	h.t.Cleanup(func() {
		stop()
		running.Wait()
		if _, err := h.kept.Token(); err != nil {
			h.t.Errorf("the neighbour: %v", err)
		}
		h.t.Logf("the neighbour's slowest release took %v", slowest.Round(time.Millisecond))
	})
}

// each calls f for the numbers below n, on this many goroutines, and ends the test at the first error.
func (h *host) each(n, goroutines int, f func(i int) error) {
	h.t.Helper()
	var next atomic.Int64
	var first atomic.Pointer[error]
	var all sync.WaitGroup
	for range min(n, goroutines) {
		all.Go(func() {
			for i := int(next.Add(1)) - 1; i < n && first.Load() == nil; i = int(next.Add(1)) - 1 {
				if err := f(i); err != nil {
					first.CompareAndSwap(nil, &err)
				}
			}
		})
	}
	if all.Wait(); first.Load() != nil {
		h.t.Fatal(*first.Load())
	}
}

// awaitTotals waits until the cluster has so many locks and waits, besides the neighbour's.
func (h *host) awaitTotals(locks, waits int) {
	h.t.Helper()
	var got raftlock.Totals
	for end := time.Now().Add(patience); time.Now().Before(end) && !h.t.Failed(); time.Sleep(200 * time.Millisecond) {
		if totals := h.cluster.Hosts[0].Status(h.ctx).Totals; totals != nil {
			if got = *totals; int(got.Locks) == locks+1 && int(got.Waits) == waits {
				return
			}
		}
	}
	h.t.Fatalf("the cluster has %+v, want %d locks and %d waits", got, locks+1, waits)
}

// refused checks the reason of an error, and that its text names the limit and says what to do.
func (h *host) refused(err, reason error, words ...string) {
	h.t.Helper()
	h.t.Log(err)
	if !errors.Is(err, reason) {
		h.t.Fatalf("got %v, want %v", err, reason)
	}
	for _, word := range words {
		if !strings.Contains(err.Error(), word) {
			h.t.Errorf("the error does not say %q", word)
		}
	}
}
