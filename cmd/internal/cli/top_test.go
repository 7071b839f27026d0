package cli

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/api/health"
	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

var noon = time.Date(2026, 12, 20, 12, 0, 0, 0, time.UTC)

// busy is a cluster with a dead voter, as raftlock top knows it.
func busy() *overview {
	o := &overview{statusAt: noon, locksAt: noon, status: raftlock.Status{
		Agent: "n1", ClusterID: "c", Reach: "OK", HasQuorum: true, LeaderName: "n2", Term: 7, QuorumSize: 3, VotersWanted: 5,
		Conditions: health.Verdict{health.VoterMissing}, Summary: "1 of 5 voters missing: n3",
		Nodes: []raftlock.Node{
			{Name: "n1", Role: "voter", Alive: true, Zone: "east"}, {Name: "n2", Role: "voter", Alive: true, Zone: "west"},
			{Name: "n3", Role: "voter", Zone: "north"}, {Name: "n4", Role: "voter", Alive: true, Zone: "east"},
			{Name: "n5", Role: "voter", Alive: true, Zone: "west"}, {Name: "web-1", Role: "forwarder", Alive: true}, {Name: "web-2", Role: "forwarder", Alive: true},
		},
	}, locks: []raftlock.LockInfo{
		{Name: "deploy", Held: true, Owner: "uid:1000@web-1", Agent: "web-1", Session: "aa", Waiters: 2,
			HeldBy: []raftlock.Holder{{Owner: "uid:1000@web-1", Agent: "web-1", Process: "silent", LeaseLeft: 4 * time.Second, HeldFor: 190 * time.Second}},
			Queue:  []raftlock.Waiter{{Owner: "uid:1000@web-2", Agent: "web-2"}, {Owner: "ann", Agent: "web-2"}}},
		{Name: "prices", Held: true, Owner: "ben", Agent: "n1", Session: "bb", Shared: true, Holders: 3},
	}}
	o.changes = []timedChange{{noon.Add(-5 * time.Second), raftlock.Change{What: raftlock.Taken, Lock: "prices", Owner: "ben", Agent: "n1", Token: 42, Shared: true}}}
	return o
}

func TestPictureOfTop(t *testing.T) {
	want := `RaftLock at agent n1, 12:00:00  (q quits)
healthy:    degraded: 1 of 5 voters missing: n3
leader:     n2 (term 7)
quorum:     5 voters, 4 there, 3 needed: 1 more may fail
voters:     n3 (north) missing, n1 (east), n2 (west), n4 (east), n5 (west)
forwarders: web-1, web-2

LOCK    HELD BY                           FOR    WAITING
deploy  uid:1000@web-1, does not respo..  3m10s  2: uid:1000@web-2, ann on web-2
prices  shared by 3                       -      -

LAST CHANGES
11:59:55  prices: held by ben on n1, token 42, shared
`
	got := busy().frame(noon, 80, 24).text()
	got = regexp.MustCompile(`(?m) +$`).ReplaceAllString(got, "") // the headings are bars
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

// Some letters take two columns of a terminal, and accents take none.
func TestCells(t *testing.T) {
	for _, c := range []struct {
		text    string
		columns int
		want    string
	}{{"漢字漢字", 8, "漢字漢字"}, {"漢字漢字", 7, "漢字.."}, {"漢字漢字", 5, "漢.."}, {"e\u0301e\u0301", 2, "e\u0301e\u0301"}, {"🔒ab", 3, ".."}, {"abc", 1, "."}, {"abc", 0, "abc"}} {
		if got := cut(c.text, c.columns); got != c.want {
			t.Errorf("%q in %d columns is %q, want %q", c.text, c.columns, got, c.want)
		}
	}
	if got := strings.Join(table([][]string{{"漢", "b"}, {"abc", "d"}}, 0), "|"); got != "漢   b|abc  d" {
		t.Errorf("%q", got)
	}
}

// Whatever the size of the terminal and the number of locks, the frame fits.
func TestPictureOfTopFits(t *testing.T) {
	o := busy()
	for i := range 300 {
		o.locks = append(o.locks, raftlock.LockInfo{Name: strings.Repeat("x", i), Held: true, Owner: strings.Repeat("ä", i)})
		o.status.Nodes = append(o.status.Nodes, raftlock.Node{Name: fmt.Sprintf("host-%d", i), Role: "forwarder", Alive: i != 200})
		o.changes = append(o.changes, timedChange{noon, raftlock.Change{What: raftlock.Taken, Lock: fmt.Sprint(i), Token: 1}})
	}
	o.more, o.statusErr, o.locksErr, o.changesErr = true, errors.New("a\nb"), errors.New("c"), errors.New("d")
	for _, size := range [][2]int{{80, 24}, {200, 60}, {30, 10}, {5, 3}, {1, 1}} {
		p := o.frame(noon, size[0], size[1])
		if len(p) > size[1] {
			t.Errorf("%v: %d lines", size, len(p))
		}
		for _, line := range p {
			if cells(line.text) > size[0] || strings.Contains(line.text, "\n") {
				t.Errorf("%v: %q", size, line.text)
			}
		}
	}
	text := o.frame(noon, 80, 24).text()
	for _, want := range []string{"no answer since 12:00:00: a b", "host-200 missing, web-1", "and 290 more", "these are the locks of 12:00:00: c", "no more changes: d", "more: raftlock ls"} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
}

func TestHeldByNamesTheProgram(t *testing.T) {
	l := raftlock.LockInfo{Owner: "uid:0@n1", Agent: "n1", Metadata: map[string]string{"command": "sleep"}}
	if got := heldByText(l); got != "uid:0@n1 (sleep)" {
		t.Errorf("%q", got)
	}
}

func TestHeldFor(t *testing.T) {
	o := &overview{locksAt: noon}
	for _, c := range []struct {
		held time.Duration
		want string
	}{{0, "-"}, {1500 * time.Millisecond, "2s"}, {190 * time.Second, "3m11s"}, {27*time.Hour + 5*time.Minute, "27h5m"}} {
		l := raftlock.LockInfo{HeldBy: []raftlock.Holder{{HeldFor: c.held}}}
		if got := o.heldFor(l, noon.Add(time.Second)); got != c.want {
			t.Errorf("%v: %s, not %s", c.held, got, c.want)
		}
	}
}

func TestTopWithoutTerminal(t *testing.T) {
	a, socket := startAgent(t)
	a.SetStatus(&raftlockv1.StatusResponse{Agent: "n1", ClusterId: "c", Reach: raftlockv1.Reason_REASON_OK, HasQuorum: true, QuorumSize: 1, LeaderName: "n1",
		Nodes: []*raftlockv1.Node{{Name: "n1", Role: raftlockv1.Node_ROLE_VOTER, Alive: true, Leader: true}}})
	if code, out, errs := typed("top", "--socket", socket); code != 0 || !strings.HasSuffix(out, "\nvoters:     n1\n\nno lock is held\n") || errs != "" {
		t.Errorf("%d, %q, %q", code, out, errs)
	}
	a.OtherTakes("jobs/a")
	a.OtherTakes("jobs/a")
	a.OtherTakes("other")
	if code, out, errs := typed("top", "jobs/", "--socket", socket); code != 0 || !strings.HasSuffix(out, "\n\nLOCK    HELD BY           FOR  WAITING\njobs/a  stranger on fake  -    1\n") {
		t.Errorf("%d, %q, %q", code, out, errs)
	}
	a.Refuse(raftlockv1.Reason_REASON_DENIED)
	if code, _, errs := typed("top", "--socket", socket); code != 77 {
		t.Errorf("%d, %q", code, errs)
	}
	if code, _, errs := typed("top", "--socket", socket+"x"); code != 69 || !strings.Contains(errs, "no agent for 1s") {
		t.Errorf("%d, %q", code, errs)
	}
}

func TestTopAtATerminal(t *testing.T) {
	t.Parallel()
	a, socket := startAgent(t)
	a.SetStatus(&raftlockv1.StatusResponse{Agent: "n1", ClusterId: "c", Nodes: []*raftlockv1.Node{{Name: "n1"}}})
	a.OtherTakes("\x1b[2Jevil")
	a.SetChanges(watched()...)
	tt := typeIn(t, socket, `
before=$(stty -g)
raftlock top
echo "status $?"
raftlock top
echo "status $?"
[ "$(stty -g)" = "$before" ] && echo "terminal as before"`)
	tt.until(`$'\033[2Jevil'  stranger on fake`)
	tt.until("a: ann on n1 was asked to give it up")
	if err := unix.IoctlSetWinsize(int(tt.keys.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: 12}); err != nil {
		t.Fatal(err)
	}
	tt.until("RaftLock a..")
	tt.press("xq")
	tt.until("status 0")
	tt.until("RaftLock a..")
	tt.press(ctrlC)
	tt.until("status 130")
	tt.until("terminal as before")
}
