package fsm

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// crowd returns a state in which n acquires wait for one lock. Each session has `each`
// of these waits.
func crowd(t testing.TB, n, each int) *State {
	s := New()
	first := opened(t, s, "holder")
	apply1(t, s, acquireCommand(s, first, 2, "the/contested/lock"))
	var cs []*command.Command
	flush := func() {
		if len(cs) > 0 {
			s.Apply(s.Index()+1, 1, marshal(t, 1, cs...))
			cs = cs[:0]
		}
	}
	var id ID
	for i := range n {
		if i%each == 0 {
			flush()
			name := fmt.Sprint("w", i/each)
			id = sessionID(name)
			if r := apply1(t, s, openCommand(name, fmt.Sprint("i", i/each/1000))); r.Code != command.Code_CODE_OK {
				t.Fatal(r)
			}
		}
		if cs = append(cs, acquireCommand(s, id, uint64(2+i%each), "the/contested/lock")); len(cs) == 256 {
			flush()
		}
	}
	flush()
	for i := range n / each {
		id := sessionID(fmt.Sprint("w", i))
		c := attachedTo(s, id, 0)
		c.AckMark = uint64(1 + each)
		c.Kind = &command.Command_Acknowledge{Acknowledge: &command.Acknowledge{}}
		apply1(t, s, c)
	}
	if l := s.lock("the/contested/lock"); int(l.waiters) != n {
		t.Fatalf("%d waiters, want %d", l.waiters, n)
	}
	return s
}

// BenchmarkCrowd measures a command while 10^3 or 10^6 acquires wait. Most cases send
// two or three commands, such as enqueue and cancel, so that the number of waits stays
// the same. ns/op is the time of all of them together. Each command is a log entry of
// its own, and decoding it is included.
func BenchmarkCrowd(b *testing.B) {
	const each = 1000
	for _, n := range []int{1000, 1_000_000} {
		s := crowd(b, n, each)
		r := rand.New(rand.NewPCG(1, 1))
		anybody := func() ID { return sessionID(fmt.Sprint("w", r.IntN(n/each))) }
		seq := uint64(1 << 20)
		acked := func(c *command.Command) *command.Command { c.AckMark = seq - 1; return c }
		b.Run(fmt.Sprintf("enqueue+cancel/%d", n), func(b *testing.B) {
			for b.Loop() {
				seq++
				id := anybody()
				apply1(b, s, acked(acquireCommand(s, id, seq, "the/contested/lock")))
				apply1(b, s, cancelCommand(s, id, seq))
			}
		})
		b.Run(fmt.Sprintf("enqueue-first+cancel/%d", n), func(b *testing.B) {
			for b.Loop() {
				seq++
				id := anybody()
				c := acked(acquireCommand(s, id, seq, "the/contested/lock"))
				c.GetAcquire().Priority = 1
				apply1(b, s, c)
				apply1(b, s, cancelCommand(s, id, seq))
			}
		})
		b.Run(fmt.Sprintf("position/%d", n), func(b *testing.B) {
			for b.Loop() {
				id := anybody()
				apply1(b, s, acquireCommand(s, id, uint64(2+r.IntN(each)), "the/contested/lock"))
			}
		})
		b.Run(fmt.Sprintf("open+wait+expire/%d", n), func(b *testing.B) {
			for b.Loop() {
				id := opened(b, s, "passer-by")
				apply1(b, s, acquireCommand(s, id, 2, "the/contested/lock"))
				c := attachedTo(s, id, 0)
				c.Kind = &command.Command_End{End: &command.End{Reason: command.EndReason_END_REASON_EXPIRED}}
				apply1(b, s, c)
			}
		})
		b.Run(fmt.Sprintf("free-lock/%d", n), func(b *testing.B) {
			for b.Loop() {
				seq++
				id := anybody()
				r := apply1(b, s, acked(acquireCommand(s, id, seq, "free")))
				apply1(b, s, releaseCommand(s, id, 0, seq, r.Standings[0].Token))
			}
		})
		b.Run(fmt.Sprintf("view/%d", n), func(b *testing.B) {
			for b.Loop() {
				s.View()
			}
		})
	}
}

// BenchmarkSnapshot writes a snapshot of 10^6 waiters. One run is enough (-benchtime
// 1x).
func BenchmarkSnapshot(b *testing.B) {
	s := crowd(b, 1_000_000, 1000)
	for b.Loop() {
		if err := s.View().Snapshot(io.Discard); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkRestore restores a snapshot of 10^6 waiters. The time includes Check.
func BenchmarkRestore(b *testing.B) {
	data := snapshotOf(b, crowd(b, 1_000_000, 1000))
	for b.Loop() {
		if _, err := Restore(bytes.NewReader(data)); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(len(data))/1e6, "bytes/waiter")
}

// holding returns a state in which sessions hold n locks, `each` of these in one session. If
// wanted is set, another session waits for each lock.
func holding(t testing.TB, n, each int, wanted bool) *State {
	s := New()
	apply1(t, s, &command.Command{Kind: &command.Command_SetVersion{SetVersion: &command.SetVersion{Version: 2}}})
	take := func(id ID, from int) {
		for at := from; at < from+each; at += 250 {
			var cs []*command.Command
			for i := at; i < min(at+250, from+each); i++ {
				c := acquireCommand(s, id, uint64(2+i-from), fmt.Sprintf("service/shard/%09d", i))
				c.AckMark = c.Seq - 1
				cs = append(cs, c)
			}
			s.Apply(s.Index()+1, 1, marshal(t, 1, cs...))
		}
	}
	for from := 0; from < n; from += each {
		take(opened(t, s, fmt.Sprint("holder ", from)), from)
	}
	if wanted {
		for from := 0; from < n; from += each {
			take(opened(t, s, fmt.Sprint("waiter ", from)), from)
		}
	}
	if s.locks.Len() != n {
		t.Fatalf("%d locks, want %d", s.locks.Len(), n)
	}
	return s
}

// BenchmarkEnd ends a session that holds many locks. Each lock goes to another session, which waits
// for it. longest is the most CPU time of one command, during which no other is applied.
func BenchmarkEnd(b *testing.B) {
	for _, n := range []int{1000, 10_000, 100_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			data, longest, all := snapshotOf(b, holding(b, n, n, true)), time.Duration(0), time.Duration(0)
			for b.Loop() {
				b.StopTimer()
				s, err := Restore(bytes.NewReader(data))
				if err != nil {
					b.Fatal(err)
				}
				c := attachedTo(s, sessionID("holder 0"), 0)
				c.Kind = &command.Command_End{End: &command.End{Reason: command.EndReason_END_REASON_EXITED}}
				runtime.GC()
				b.StartTimer()
				for code := command.Code_CODE_LIMIT; code == command.Code_CODE_LIMIT; {
					began := threadTime(b)
					code = apply1(b, s, c).Code
					took := threadTime(b) - began
					longest, all = max(longest, took), all+took
				}
			}
			b.ReportMetric(float64(longest.Microseconds())/1000, "ms-longest")
			b.ReportMetric(float64(all.Nanoseconds())/float64(b.N*n), "cpu-ns/lock")
		})
	}
}

// threadTime returns how much CPU time this thread has used.
func threadTime(b *testing.B) time.Duration {
	const thisThread = 1 // RUSAGE_THREAD, which package syscall does not have
	var u syscall.Rusage
	if err := syscall.Getrusage(thisThread, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkReconcile compares everything that a session with many locks has with the state,
// as after each new link. Nothing differs, so nothing is logged.
func BenchmarkReconcile(b *testing.B) {
	for _, n := range []int{4096, 32_768, 131_072} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			s := holding(b, n, n, false)
			var pages []*command.Command
			for from := 0; from < n; from += command.PageNamedMax {
				c := attachedTo(s, sessionID("holder 0"), 0)
				p := &command.ReconcilePage{From: uint64(2 + from), Next: uint64(2 + from + command.PageNamedMax)}
				for i := range command.PageNamedMax {
					p.Named = append(p.Named, &command.Belief{Seq: p.From + uint64(i), Token: uint64(1 + from + i)})
				}
				c.Kind = &command.Command_ReconcilePage{ReconcilePage: p}
				pages = append(pages, c)
			}
			for b.Loop() {
				for _, c := range pages {
					if r, ok := s.AnswerWithoutLog(c); !ok || len(r.Standings) != command.PageNamedMax {
						b.Fatal("something differs")
					}
				}
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*n), "ns/lock")
		})
	}
}

// BenchmarkMillion has a million held locks, 1,000 in each session. It writes a snapshot,
// restores it, and acquires and releases locks while a snapshot is written: stall is the
// longest time that one such pair took.
func BenchmarkMillion(b *testing.B) {
	before := heap()
	s := holding(b, 1_000_000, 1000, false)
	each := (heap() - before) / 1_000_000
	data := snapshotOf(b, s)
	b.Run("snapshot", func(b *testing.B) {
		for b.Loop() {
			if err := s.View().Snapshot(io.Discard); err != nil {
				b.Fatal(err)
			}
		}
		b.ReportMetric(float64(len(data))/1e6, "bytes/lock")
		b.ReportMetric(float64(each), "memory-bytes/lock")
	})
	b.Run("restore", func(b *testing.B) {
		for b.Loop() {
			if _, err := Restore(bytes.NewReader(data)); err != nil {
				b.Fatal(err)
			}
		}
	})
	id := opened(b, s, "passer-by")
	b.Run("pair", func(b *testing.B) { pairs(b, s, id, func() {}) })
	b.Run("pair-during-snapshot", func(b *testing.B) {
		written := make(chan error, 1)
		write := func() {
			view := s.View()
			go func() { written <- view.Snapshot(io.Discard) }()
		}
		write()
		pairs(b, s, id, func() {
			select {
			case err := <-written:
				if err != nil {
					b.Fatal(err)
				}
				write()
			default:
			}
		})
		<-written
	})
}

// pairs acquires and releases free locks, and reports the longest time of a pair. It calls also
// after each.
func pairs(b *testing.B, s *State, id ID, also func()) {
	i, _ := s.Session(id)
	seq, longest := i.Mark+1, time.Duration(0)
	for b.Loop() {
		began := time.Now()
		seq++
		c := acquireCommand(s, id, seq, fmt.Sprintf("service/shard/%09d/x", seq*7919%1_000_000))
		c.AckMark = seq - 1
		r := apply1(b, s, c)
		apply1(b, s, releaseCommand(s, id, 0, seq, r.Standings[0].Token))
		longest = max(longest, time.Since(began))
		also()
	}
	b.ReportMetric(float64(longest.Microseconds()), "µs-longest")
}

// BenchmarkRound applies one entry of 512 commands, which acquire and release free
// locks.
func BenchmarkRound(b *testing.B) {
	s := New()
	id := opened(b, s, "a")
	seq := uint64(1)
	for b.Loop() {
		var cs []*command.Command
		token := s.Token()
		for range command.EntryCommandsMax / 2 {
			seq++
			token++
			c := acquireCommand(s, id, seq, "some/lock")
			c.AckMark = seq - 1
			cs = append(cs, c, releaseCommand(s, id, 0, seq, token))
		}
		s.Apply(s.Index()+1, 1, marshal(b, 1, cs...))
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/command.EntryCommandsMax, "ns/command")
}

// BenchmarkPairs applies what a busy cluster gets: 16 sessions take 16 locks each in one entry, and
// release them in the next one.
func BenchmarkPairs(b *testing.B) {
	const sessions, each = 16, 16
	s := New()
	var ids []ID
	for i := range sessions {
		ids = append(ids, opened(b, s, fmt.Sprint(i)))
	}
	for acked := uint64(1); b.Loop(); acked += 2 * each {
		b.StopTimer()
		var acquires, releases []*command.Command
		for n := range uint64(sessions * each) {
			id, seq := ids[n/each], acked+1+n%each
			a, r := acquireCommand(s, id, seq, fmt.Sprint("jobs/", n)), releaseCommand(s, id, seq+each, seq, s.Token()+1+n)
			a.AckMark, r.AckMark = acked, acked+each
			acquires, releases = append(acquires, a), append(releases, r)
		}
		take, release := marshal(b, 1, acquires...), marshal(b, 1, releases...)
		b.StartTimer()
		s.Apply(s.Index()+1, 1, take)
		held := s.locks.Len()
		if s.Apply(s.Index()+1, 1, release); held != sessions*each || s.locks.Len() != 0 {
			b.Fatalf("%d locks were taken, and %d not released", held, s.locks.Len())
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/(sessions*each), "ns/pair")
}

func heap() int {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

// TestMemory verifies the bounds on memory: less than 1 KiB for each held lock, and
// less than 512 bytes for each waiter.
func TestMemory(t *testing.T) {
	needs.Long(t)
	const n = 100_000
	hold := func(each int) *State {
		s := New()
		for i := range n / each {
			id := opened(t, s, fmt.Sprint(i))
			for from := 0; from < each; from += 250 {
				var cs []*command.Command
				for j := from; j < min(each, from+250); j++ {
					cs = append(cs, acquireCommand(s, id, uint64(2+j), fmt.Sprintf("service/shard/%09d", i*each+j)))
				}
				s.Apply(s.Index()+1, 1, marshal(t, 1, cs...))
			}
			c := attachedTo(s, id, 0)
			c.AckMark = uint64(1 + each)
			c.Kind = &command.Command_Acknowledge{Acknowledge: &command.Acknowledge{}}
			apply1(t, s, c)
		}
		if s.locks.Len() != n {
			t.Fatalf("%d locks", s.locks.Len())
		}
		return s
	}
	for _, c := range []struct {
		name  string
		make  func() *State
		limit int
	}{
		{"held lock, 1000 a session", func() *State { return hold(1000) }, 1024},
		{"held lock, 10 a session", func() *State { return hold(10) }, 1024},
		{"waiter, 1000 a session", func() *State { return crowd(t, n, 1000) }, 512},
		{"waiter with a session of its own", func() *State { return crowd(t, n, 1) }, 1024},
	} {
		before := heap()
		s := c.make()
		each := (heap() - before) / n
		t.Logf("%s: %d bytes", c.name, each)
		if each > c.limit {
			t.Errorf("%s: %d bytes, want at most %d", c.name, each, c.limit)
		}
		runtime.KeepAlive(s)
	}
}
