package vitals

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/consensus/hraft"
)

func TestMeter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var takes atomic.Int64
		m := New(Host{Write: func() error { time.Sleep(time.Duration(takes.Load())); return nil }}, slog.New(slog.DiscardHandler))
		ctx, cancel := context.WithCancel(t.Context())
		go func() { _ = m.Run(ctx, func() bool { return true }) }()
		expect := func(write, after time.Duration, delay time.Duration, hangs bool) {
			t.Helper()
			takes.Store(int64(write))
			time.Sleep(after)
			synctest.Wait()
			if got := time.Duration(m.Report().DiskDelayNanos); got != delay || m.DiskHangs() != hangs {
				t.Errorf("after %v with writes of %v: the delay is %v, want %v; hangs: %t", after, write, got, delay, m.DiskHangs())
			}
		}
		expect(time.Millisecond, 11*time.Second, time.Millisecond, false)
		expect(time.Second/2, 4*time.Second, time.Millisecond, false) // two slow writes are no slow disk
		expect(time.Second/2, 2*time.Second, time.Second/2, false)
		expect(time.Minute, 2*time.Second, time.Second/2, false)
		expect(time.Minute, 6*time.Second, 2*time.Second, true)
		expect(0, 70*time.Second, 0, false)
		cancel()
	})
}

func voter(delay time.Duration, room uint64) *linkpb.RaftServer {
	return &linkpb.RaftServer{Voter: true, Vitals: &linkpb.Vitals{DiskDelayNanos: uint64(delay), StateMaxBytes: &room}}
}

func TestCompare(t *testing.T) {
	const ms = time.Millisecond
	unreported, silent, standby := &linkpb.RaftServer{Voter: true}, voter(ms, 900), voter(ms, 900)
	silent.Silent, standby.Voter = true, false
	for name, c := range map[string]struct {
		servers  []*linkpb.RaftServer // the first one is judged
		faster   int
		slow     bool
		stateMax int64
	}{
		"one is slow":           {[]*linkpb.RaftServer{voter(101*ms, 1), voter(20*ms, 2), voter(ms, 3)}, 2, true, 2},
		"not five times":        {[]*linkpb.RaftServer{voter(101*ms, 3), voter(21*ms, 2), voter(ms, 1)}, 0, false, 2},
		"all are very slow":     {[]*linkpb.RaftServer{voter(501*ms, 1), voter(501*ms, 1), voter(501*ms, 1)}, 0, true, 1},
		"no report yet":         {[]*linkpb.RaftServer{voter(200*ms, 1), voter(ms, 5), unreported}, 0, false, 5},
		"a silent voter":        {[]*linkpb.RaftServer{voter(200*ms, 1), voter(ms, 5), silent}, 0, false, 1},
		"a standby":             {[]*linkpb.RaftServer{voter(200*ms, 1), standby}, 0, false, 1},
		"nobody reports a disk": {[]*linkpb.RaftServer{unreported}, 0, false, Unlimited},
	} {
		faster, slow, stateMax := len(Faster(c.servers, c.servers[0])), Judge(c.servers, c.servers[0], 0, Verdict{}).Slow, StateMax(c.servers)
		if faster != c.faster || slow != c.slow || stateMax != c.stateMax {
			t.Errorf("%s: %d are faster, slow: %t, room for %d bytes", name, faster, slow, stateMax)
		}
	}
}

func TestFailedWriteLeavesNoRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		repaired := time.Now().Add(time.Minute)
		write := func() error {
			if time.Now().Before(repaired) {
				return syscall.EIO
			}
			return nil
		}
		m := New(Host{Write: write}, slog.New(slog.DiscardHandler))
		go func() { _ = m.Run(t.Context(), func() bool { return true }) }()
		time.Sleep(2 * interval)
		if v := m.Report(); v.DiskFault != syscall.EIO.Error() || StateMaxOf(&linkpb.RaftServer{Vitals: v}) != 0 {
			t.Errorf("a broken disk reports %v", v)
		}
		time.Sleep(time.Minute)
		if v := m.Report(); v.DiskFault != "" || v.StateMaxBytes != nil {
			t.Errorf("a repaired disk reports %v", v)
		}
	})
}

// New files are tried once a minute, before each snapshot, and every time while they fail. Free space is
// measured every time.
func TestNewFilesAreTriedRarely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tries, free atomic.Int64
		var refuses atomic.Bool
		free.Store(1 << 30)
		m := New(Host{
			Space: func() (hraft.Space, bool) { return hraft.Space{Free: free.Load()}, true },
			TryFiles: func() error {
				tries.Add(1)
				if refuses.Load() {
					return syscall.EDQUOT
				}
				return nil
			},
		}, slog.New(slog.DiscardHandler))
		go func() { _ = m.Run(t.Context(), func() bool { return true }) }()
		expect := func(what string, after time.Duration, room, fault bool) {
			t.Helper()
			time.Sleep(after)
			synctest.Wait()
			if v := m.Report(); (v.GetStateMaxBytes() > 0) != room || (v.DiskFault != "") != fault {
				t.Errorf("%s: %v", what, v)
			}
		}
		expect("a sound disk", 10*time.Minute+interval, true, false)
		if tries.Load() != 11 {
			t.Errorf("%d tries in ten minutes, want the first and ten more", tries.Load())
		}
		refuses.Store(true)
		expect("the quota is used up", time.Minute, false, true)
		refuses.Store(false)
		expect("the quota was raised", interval, true, false)
		free.Store(0)
		expect("a full disk", interval, false, false)
		free.Store(1 << 30)

		refuses.Store(true)
		if s, ok := m.MeasureSpace(); !ok || !errors.Is(s.Fault, syscall.EDQUOT) {
			t.Errorf("before a snapshot: %+v, %t", s, ok)
		}
		expect("after that snapshot was postponed", interval, false, true)
	})
}

// A disk is reported as merely full only if both its error and its free space say so.
func TestFullDiskHasNoOtherFault(t *testing.T) {
	for _, c := range []struct {
		free  int64
		err   error
		fault bool
	}{{0, syscall.ENOSPC, false}, {1 << 30, syscall.ENOSPC, true}, {0, syscall.EROFS, true}} {
		m := New(Host{
			Space:    func() (hraft.Space, bool) { return hraft.Space{Free: c.free}, true },
			TryFiles: func() error { return c.err },
		}, slog.New(slog.DiscardHandler))
		s, _ := m.MeasureSpace()
		if v := m.Report(); (v.DiskFault != "") != c.fault || v.GetStateMaxBytes() != 0 || s.Fault == nil {
			t.Errorf("%d bytes free and %v: reports %v, and %+v before a snapshot", c.free, c.err, v, s)
		}
	}
}
