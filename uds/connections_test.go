package uds

import (
	"errors"
	"net"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestConnections(t *testing.T) {
	type step struct {
		uid      uint32
		busy     bool  // a request is under way on the connection from now on
		err      error // the error with which the connection is refused
		replaces int   // the step whose connection is closed to make room, counted from 1
	}
	idle := func(uid uint32) step { return step{uid: uid} }
	busy := func(uid uint32) step { return step{uid: uid, busy: true} }
	table := []struct {
		name  string
		most  int
		steps []step
	}{
		{"one user leaves a quarter to others", 4,
			[]step{busy(1), busy(1), busy(1), {uid: 1, err: errFullUser}, busy(2), {uid: 2, err: errFull}}},
		{"a user at the limit replaces an idle one of its own", 4,
			[]step{idle(2), busy(1), idle(1), idle(1), {uid: 1, replaces: 3}, {uid: 1, replaces: 4}}},
		{"all are in use, but some are idle", 4,
			[]step{busy(1), idle(2), idle(1), busy(2), {uid: 3, busy: true, replaces: 2}, {uid: 3, busy: true, replaces: 3}, {uid: 3, err: errFull}}},
		{"some are reserved for root", 2,
			[]step{busy(1), busy(2), {uid: 3, err: errFull}, busy(0), {uid: 3, err: errFull}}},
	}
	for _, row := range table {
		t.Run(row.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newConnections(row.most)
				var all []*conn
				for i, step := range row.steps {
					time.Sleep(time.Second) // the earlier ones have been idle for longer
					near, far := net.Pipe()
					defer far.Close()
					c := &conn{Conn: near, peer: &Peer{UID: step.uid}, among: l, answered: func() {}}
					all = append(all, c)
					if err := l.add(c); !errors.Is(err, step.err) {
						t.Fatalf("step %d: %v", i+1, err)
					}
					if step.busy {
						defer l.begin(c)()
					}
					if step.replaces != 0 {
						if _, err := all[step.replaces-1].Write([]byte{0}); err == nil {
							t.Errorf("step %d: connection %d is not closed", i+1, step.replaces)
						}
					}
				}
				for _, c := range all {
					_ = c.Close()
					_ = c.Close()
				}
				if len(l.open)+len(l.users) != 0 {
					t.Errorf("when all have left: %d connections, users %v", len(l.open), l.users)
				}
			})
		})
	}
}

// The connection that served a request last is replaced last, whenever it was opened.
func TestLongestIdleIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newConnections(4)
		var all []*conn
		for range 3 {
			c := &conn{peer: &Peer{UID: 1}}
			all = append(all, c)
			if err := l.add(c); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		end := l.begin(all[0])
		time.Sleep(time.Second)
		end()
		for _, want := range []*conn{all[1], all[2], all[0]} {
			if got := l.longestIdle(func(*conn) bool { return true }); got != want {
				t.Error("another one was idle for longer")
			}
			l.remove(want)
		}
	})
}

// LimitNOFILE is named where a higher one would help, and only there.
func TestRefusalsNameTheLimitOnFiles(t *testing.T) {
	for files, want := range map[int]string{
		1024: "may open only 1024 files: unless one process leaks connections, raise the agent's LimitNOFILE (ulimit -n) to at least 8192",
		8191: "may open only 8191 files",
		8192: "this limit cannot be raised: share one client",
	} {
		l := newConnections(1)
		l.advice = adviceAtLimit(files)
		first := &conn{peer: &Peer{UID: 61001}}
		if err := l.add(first); err != nil {
			t.Fatal(err)
		}
		l.begin(first)
		for uid, limit := range map[uint32]error{61001: errFullUser, 61002: errFull} {
			if err := l.add(&conn{peer: &Peer{UID: uid}}); !errors.Is(err, limit) || !strings.Contains(err.Error(), want) {
				t.Errorf("with %d files: got %q, want %q with %q", files, err, limit, want)
			}
		}
	}
	for cause, want := range map[error]bool{syscall.EMFILE: true, syscall.ENFILE: false, syscall.ENOMEM: false} {
		if err := newConnections(1).shortage(cause); strings.Contains(err.Error(), "LimitNOFILE") != want {
			t.Errorf("got %q, want LimitNOFILE to be named: %t", err, want)
		}
	}
}
