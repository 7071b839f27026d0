package hraft

import (
	"bytes"
	"io"
	"net"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

const megabit = 1_000_000 / 8

// narrowFollower is a follower behind a link that carries rate bytes a second.
type narrowFollower struct {
	preVoting
	t                  *testing.T
	rate               int64
	has, refusesAfter  uint64
	messages, timeouts int
}

func (f *narrowFollower) AppendEntries(_ raft.ServerID, _ raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	takes := time.Duration(bytesOf(q.Entries)) * time.Second / time.Duration(f.rate)
	f.messages++
	if time.Sleep(min(takes, messageTimeout)); takes > messageTimeout {
		f.timeouts++
		return os.ErrDeadlineExceeded
	}
	last := q.Entries[len(q.Entries)-1].Index
	if q.PrevLogEntry != f.has || q.PrevLogTerm != f.has || q.Entries[0].Index != f.has+1 || q.LeaderCommitIndex > last {
		f.t.Errorf("after entry %d come %d to %d, after %d of term %d, with the commit index %d",
			f.has, q.Entries[0].Index, last, q.PrevLogEntry, q.PrevLogTerm, q.LeaderCommitIndex)
	}
	if *a = (raft.AppendEntriesResponse{Success: last <= f.refusesAfter, NoRetryBackoff: true}); a.Success {
		f.has = last
	}
	return nil
}

func TestAppendsAdaptToANarrowLink(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := &narrowFollower{t: t, rate: megabit, refusesAfter: 1 << 60}
		leader := repairedFar(f)
		send := func() bool { // 2 MB in 20 entries, each in a term of its own
			q := &raft.AppendEntriesRequest{Term: 1000, PrevLogEntry: f.has, PrevLogTerm: f.has, LeaderCommitIndex: f.has + 20}
			for i := f.has + 1; i <= q.LeaderCommitIndex; i++ {
				q.Entries = append(q.Entries, &raft.Log{Index: i, Term: i, Data: make([]byte, 100_000)})
			}
			var a raft.AppendEntriesResponse
			f.messages = 0
			return leader.AppendEntries("f", "f:1", q, &a) == nil && a.Success
		}
		if send() || !send() || !send() || f.has != 40 || f.timeouts != 1 {
			t.Fatalf("the follower has %d entries after %d timeouts", f.has, f.timeouts)
		}
		if f.refusesAfter = 47; send() || f.messages != 2 {
			t.Errorf("the refusal of the second part was missed, after %d messages", f.messages)
		}
		f.rate, f.refusesAfter = 1000*megabit, 1<<60
		send()
		if !send() || f.messages != 1 {
			t.Errorf("on a fast link, an append still takes %d messages", f.messages)
		}
	})
}

// narrow is a stream whose connections carry 0.1 Mbit/s.
type narrow struct{ Stream }

type narrowConn struct{ net.Conn }

func (n narrow) Dial(server raft.ServerID, addr string, timeout time.Duration) (net.Conn, error) {
	conn, err := n.Stream.Dial(server, addr, timeout)
	return narrowConn{conn}, err
}

func (c narrowConn) Write(p []byte) (int, error) {
	time.Sleep(time.Duration(len(p)) * 10 * time.Second / megabit)
	return c.Conn.Write(p)
}

// If the "library alone" half fails, the library has been fixed, and only appends still need the repair.
func TestSnapshotOnANarrowLink(t *testing.T) {
	for name, want := range map[string][]bool{"library alone": {false, false, false, false}, "ours": {false, false, true, false}} {
		testAppends(t, func(x *appendsTest) {
			synctest.Wait() // the transport's goroutines have read the streams
			library := narrow{x.library.Stream}
			x.library.Stream = library
			defer x.follower(x.appendsNet.listen("follower"), func(m raft.RPC) {
				_, err := io.Copy(io.Discard, m.Reader)
				m.Respond(new(raft.InstallSnapshotResponse), err)
			})()
			var from raft.Transport = x.leader
			if name == "library alone" {
				alone := raft.NewNetworkTransportWithLogger(libraryStream{library}, 1, messageTimeout, newLogger(testLog()))
				defer alone.Close()
				from = alone
			}
			var got []bool
			for range want {
				q := &raft.InstallSnapshotRequest{Size: 1 << 20}
				got = append(got, from.InstallSnapshot("id", "follower", q, new(raft.InstallSnapshotResponse), bytes.NewReader(make([]byte, q.Size))) == nil)
			}
			if !slices.Equal(got, want) {
				x.Errorf("%s: the attempts succeeded as %v, want %v", name, got, want)
			}
		})
	}
}
