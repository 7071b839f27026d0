package load

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"
)

// Workload says what the workers do.
type Workload string

const (
	// Nothing only asks for the leader.
	Nothing Workload = ""
	// Acquires: each worker acquires and releases its own lock in a loop. The latency is that of the acquire.
	Acquires Workload = "acquires"
	// StartUnlocks: like Acquires, but the worker does not wait for its releases. An application that has
	// no such call waits.
	StartUnlocks Workload = "acquires with StartUnlock"
	// HandOffs: all workers share one lock. The time of a hand-off is from the holder's call
	// that releases the lock until the next worker has it.
	HandOffs Workload = "hand-offs"
	// Reads: each worker reads its own lock, linearizably.
	Reads Workload = "linearizable reads"
	// StaleReads: the same, but any server may answer from what it has.
	StaleReads Workload = "stale reads"
	// Probes: each worker asks for another lock every 50 ms, without waiting for the earlier answers. So a
	// request that is lost with the leader, and the client's timeout for it, do not lengthen a pause.
	Probes Workload = "probes"
	// Arrivals: callers arrive at a fixed rate, take a new lock each, and give up after a second. They are spread
	// over the workers' applications. Only the locks that were granted in time count.
	Arrivals Workload = "arrivals"
	// Hold takes the lock that Wait waits for, and keeps it until the process is killed.
	Hold Workload = "hold"
	// Wait waits for the lock that is held by Hold, and releases it.
	Wait Workload = "wait"
)

// Request is a question to a driver.
type Request struct {
	Run Workload `json:"run,omitempty"`
	// Servers has the addresses that applications connect to.
	Servers []string `json:"servers,omitempty"`
	Workers int      `json:"workers,omitempty"`
	// Share is how many workers are goroutines of one application.
	Share    int           `json:"share,omitempty"`
	Duration time.Duration `json:"duration,omitempty"`
	// Plain applications use no session.
	Plain bool `json:"plain,omitempty"`
	// Rate is the number of Arrivals in a second. Meanwhile, one application takes a few locks at the servers in Quiet.
	Rate  float64  `json:"rate,omitempty"`
	Quiet []string `json:"quiet,omitempty"`
	// Cluster has the ids of the server processes whose CPU time is counted.
	Cluster []int `json:"cluster,omitempty"`
}

// Answer is what a driver answers.
type Answer struct {
	// Leader is the server that leads, as Program.Leader calls it. It is empty if there is none.
	Leader string `json:"leader,omitempty"`
	Term   uint64 `json:"term,omitempty"`
	Sample Sample `json:"sample"`
	Error  string `json:"error,omitempty"`
}

// Application is a program that uses locks. Its methods are called by many workers at once.
type Application interface {
	// Lock waits until the application has the lock, and returns a function that releases it.
	Lock(ctx context.Context, name string) (unlock func(context.Context) error, err error)
	// Read looks who holds the lock.
	Read(ctx context.Context, name string, stale bool) error
	Close() error
}

// StartUnlocker is an application that need not wait for a release.
type StartUnlocker interface {
	// LockAndStartUnlock waits until the application has the lock, and begins to release it.
	LockAndStartUnlock(ctx context.Context, name string) error
}

// Program is what differs between drivers.
type Program struct {
	// Leader returns the server that leads and its term, or "" if there is none.
	Leader func(ctx context.Context, servers []string) (string, uint64, error)
	// Open opens the application with the number n. It connects to the servers as its users do:
	// to the one of its own host, which is servers[n%len(servers)], or to all of them.
	Open func(ctx context.Context, servers []string, n int) (Application, error)
	// OpenPlain is Open for Request.Plain. Only RaftLock has it.
	OpenPlain func(ctx context.Context, servers []string, n int) (Application, error)
}

// Serve answers requests until its input ends.
func Serve(in io.Reader, out io.Writer, p Program) error {
	requests, answers := json.NewDecoder(in), json.NewEncoder(out)
	for {
		var q Request
		if err := requests.Decode(&q); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return fmt.Errorf("read a request: %w", err)
		}
		if err := answers.Encode(p.answer(q)); err != nil {
			return fmt.Errorf("write an answer: %w", err)
		}
	}
}

func (p Program) answer(q Request) (a Answer) {
	ctx := context.Background() // to cancel a request, the caller ends this process
	var err error
	if q.Run == Nothing {
		ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
		defer cancel()
		a.Leader, a.Term, err = p.Leader(ctx, q.Servers)
	} else {
		a.Sample, err = p.run(ctx, q)
	}
	if err != nil {
		a.Error = err.Error()
	}
	return a
}
