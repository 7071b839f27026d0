package hraft

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

const pipeTrip = 30 * time.Millisecond

// piped is a pipeline to a follower that accepts entries in their order only. Each append has one entry.
type piped struct {
	raft.AppendPipeline
	began time.Time
	// late and fault, if set, get the index of an append's entry.
	late  func(index uint64) time.Duration
	fault func(index uint64) error

	mu    sync.Mutex // guards the rest
	has   uint64
	sends map[uint64][]time.Duration // when each entry was sent
	told  []uint64                   // the entries whose success raft was told of
	ended bool                       // raft was told of a refusal
}

var errRefuse = errors.New("the follower refuses the entry")

// withPipeline runs f in a bubble, and reads the answers as raft does: up to the first refusal.
func withPipeline(t *testing.T, f func(*testing.T, *piped)) {
	bubble(t, func(t *testing.T) {
		p := &piped{began: time.Now(), sends: make(map[uint64][]time.Duration)}
		var err error
		if p.AppendPipeline, err = repairedFar(follower{piped: p}).AppendEntriesPipeline("f", "f:1"); err != nil {
			t.Fatal(err)
		}
		stop := make(chan struct{})
		go func() {
			for p.read(stop) {
			}
		}()
		f(t, p)
		close(stop)
		_ = p.Close()
		time.Sleep(time.Minute)
	})
}

func (p *piped) read(stop chan struct{}) bool {
	select {
	case a := <-p.Consumer():
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.ended = !a.Response().Success; !p.ended {
			p.told = append(p.told, a.Request().Entries[0].Index)
		}
		return !p.ended
	case <-stop:
		return false
	}
}

// follower is the transport of a piped.
type follower struct {
	preVoting
	piped *piped
}

func (f follower) AppendEntries(_ raft.ServerID, _ raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	p, index := f.piped, q.Entries[0].Index
	p.mu.Lock()
	p.sends[index] = append(p.sends[index], time.Since(p.began))
	p.mu.Unlock()
	time.Sleep(pipeTrip / 2)
	if p.late != nil {
		time.Sleep(p.late(index))
	}
	var err error
	if p.fault != nil {
		err = p.fault(index)
	}
	defer time.Sleep(pipeTrip / 2)
	p.mu.Lock()
	defer p.mu.Unlock()
	*a = raft.AppendEntriesResponse{Term: q.Term, Success: err == nil && index <= p.has+1, NoRetryBackoff: true}
	if a.Success {
		p.has = max(p.has, index)
	}
	if errors.Is(err, errRefuse) {
		return nil
	}
	return err
}

// send sends entries with the given sizes, a millisecond apart. It stops at the first error.
func (p *piped) send(sizes ...int) error {
	defer time.Sleep(time.Second)
	for i, size := range sizes {
		q := &raft.AppendEntriesRequest{Term: 1, PrevLogEntry: uint64(i), Entries: []*raft.Log{{Index: uint64(i + 1), Data: make([]byte, size)}}}
		if _, err := p.AppendEntries(q, &raft.AppendEntriesResponse{}); err != nil {
			return err
		}
		time.Sleep(time.Millisecond)
	}
	return nil
}

// mustSendAll sends entries, and returns when each was first sent, in ms.
func (p *piped) mustSendAll(t *testing.T, sizes ...int) (first []int64) {
	t.Helper()
	err := p.send(sizes...)
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil || len(p.told) != len(sizes) || !slices.IsSorted(p.told) {
		t.Fatalf("%v; raft was told of %v", err, p.told)
	}
	for _, index := range p.told {
		first = append(first, p.sends[index][0].Milliseconds())
	}
	return first
}

func TestPipelineOverlapsFourAppends(t *testing.T) {
	withPipeline(t, func(t *testing.T, p *piped) {
		if got := p.mustSendAll(t, 1, 1, 1, 1, 1, 1); !slices.Equal(got, []int64{0, 1, 2, 3, 30, 31}) {
			t.Errorf("sent at %v", got)
		}
	})
}

func TestPipelineSendsLargeAppendsAlone(t *testing.T) {
	withPipeline(t, func(t *testing.T, p *piped) {
		if got := p.mustSendAll(t, 1, overlapBytesMax, 1, 1); !slices.Equal(got, []int64{0, 30, 60, 61}) {
			t.Errorf("sent at %v", got)
		}
	})
}

// The first append is overtaken. Those that are refused for that are repeated, and later ones are not.
func TestPipelineRecoversFromOvertaking(t *testing.T) {
	withPipeline(t, func(t *testing.T, p *piped) {
		p.late = func(index uint64) time.Duration {
			if index == 1 {
				return 10 * time.Millisecond
			}
			return 0
		}
		p.mustSendAll(t, slices.Repeat([]int{1}, 20)...)
		p.mu.Lock()
		defer p.mu.Unlock()
		for index, sends := range p.sends {
			if len(sends) > 1 && index > AppendsMax {
				t.Errorf("entry %d was sent at %v", index, sends)
			}
		}
	})
}

func TestPipelineFailureWakesTheSender(t *testing.T) {
	for _, fault := range []error{errRefuse, errors.New("no answer")} {
		withPipeline(t, func(t *testing.T, p *piped) {
			p.fault = func(index uint64) error {
				if index == 2 {
					return fault
				}
				return nil
			}
			sent := make(chan error, 1)
			go func() { sent <- p.send(slices.Repeat([]int{1}, 20)...) }()
			time.Sleep(time.Minute)
			p.mu.Lock()
			defer p.mu.Unlock()
			if len(sent) == 0 || !errors.Is(<-sent, errBroken) {
				t.Errorf("%v: the sender has not stopped", fault)
			}
			if !slices.Equal(p.told, []uint64{1}) || p.ended != errors.Is(fault, errRefuse) {
				t.Errorf("%v: raft was told of %v, and of a refusal: %t", fault, p.told, p.ended)
			}
		})
	}
}

// If the first of four answers is lost, its append is sent again, and names the entry before it.
func TestLogKeepsTheEntryBeforeAPipeline(t *testing.T) {
	c := &newRaft(DefaultConfig(), testHooks()).compaction
	c.setBase(snapshotBytesMin)
	c.stored([]*raft.Log{{Index: 1}, {Index: 2, Data: make([]byte, snapshotBytesMin)}})
	for i := range uint64(AppendsMax) {
		c.stored([]*raft.Log{{Index: 3 + i, Data: make([]byte, overlapBytesMax-entryOverhead)}})
	}
	c.snapshotted(2+AppendsMax, 0)
	if got := c.keepFrom(); got != 2 {
		t.Errorf("the log keeps entries from %d, want 2", got)
	}
}
