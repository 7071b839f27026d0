package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/raftlock/raftlock/fsm/command"
)

// doing applies the lines of a story to a new state.
func doing(t *testing.T, lines ...string) *story {
	t.Helper()
	y := newStory(t)
	for _, l := range lines {
		y.line(strings.Fields(l))
	}
	return y
}

func listedNames(page []LockInfo) (out []string) {
	for _, l := range page {
		out = append(out, l.Lock)
	}
	return out
}

// All holders of a lock are listed, however many there are: a watcher has to know them, and so has
// a check of a token.
func TestManyHolders(t *testing.T) {
	const n = 1500
	y := doing(t, "version 2")
	var takes []*command.Command
	for i := range n {
		takes = append(takes, y.parse(strings.Fields(fmt.Sprintf("plain-take o%d gpu permits=%d", i, n))))
	}
	for some := range slices.Chunk(takes, 500) { // each entry is followed by a check of the whole state
		y.apply(some...)
	}
	v := y.s.View()
	one, _ := v.Get("gpu")
	page, _ := v.List(Filter{})
	for _, l := range append(page, one) {
		if l.Holders != n || len(l.HeldBy) != n || l.HeldBy[n-1].Permit != n-1 || l.HeldBy[n-1].Owner != fmt.Sprint("o", n-1) {
			t.Errorf("%d holders, %d listed", l.Holders, len(l.HeldBy))
		}
	}
}

func TestList(t *testing.T) {
	y := doing(t, "open a", "open b agent=h2",
		"acquire a 2 app/one meta=job:1,team:x", "acquire a 3 app/two meta=job:2", "acquire b 2 db/one meta=team:x",
		"acquire b 3 app/two", "plain-acquire alice db/two")
	v := y.s.View()
	team := []*command.Pair{{Key: "team", Value: "x"}}
	for name, c := range map[string]struct {
		f    Filter
		want []string
		next string
	}{
		"all":               {Filter{}, []string{"app/one", "app/two", "db/one", "db/two"}, ""},
		"prefix":            {Filter{Prefix: "app/"}, []string{"app/one", "app/two"}, ""},
		"prefix of nothing": {Filter{Prefix: "zzz"}, nil, ""},
		"pattern":           {Filter{Pattern: "*/o?e"}, []string{"app/one", "db/one"}, ""},
		"owner":             {Filter{Owner: "alice"}, []string{"db/two"}, ""},
		"identity as owner": {Filter{Owner: "uid:1000"}, []string{"app/one", "app/two", "db/one"}, ""},
		"agent as owner":    {Filter{Owner: "h2"}, nil, ""},
		"contested":         {Filter{Contested: true}, []string{"app/two"}, ""},
		"metadata":          {Filter{Metadata: team}, []string{"app/one", "db/one"}, ""},
		"limit":             {Filter{Limit: 2}, []string{"app/one", "app/two"}, "app/two"},
		"after":             {Filter{Limit: 2, After: "app/two"}, []string{"db/one", "db/two"}, ""},
		"after in a prefix": {Filter{Prefix: "app/", After: "app/one"}, []string{"app/two"}, ""},
		"after the prefix":  {Filter{Prefix: "app/", After: "db"}, nil, ""},
		"above the maximum": {Filter{Limit: 1 << 20}, []string{"app/one", "app/two", "db/one", "db/two"}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			page, next := v.List(c.f)
			if !slices.Equal(listedNames(page), c.want) || next != c.next {
				t.Errorf("got %v next %q, want %v next %q", listedNames(page), next, c.want, c.next)
			}
		})
	}
}

// TestListScansInBounds verifies that the search for one page stops at its bound, and
// that all pages together still search every lock.
func TestListScansInBounds(t *testing.T) {
	s := New()
	for i := range 3 * listScan {
		s.locks.Set(lock{name: fmt.Sprintf("%08d", i), hold: &request{}})
	}
	if page, next := s.View().List(Filter{Prefix: "0", Pattern: "0019660?nothing"}); len(page) > 0 || next != "" {
		t.Errorf("a pattern with a fixed start: got %q, and more after %q", listedNames(page), next)
	}
	pages := 0
	for after := ""; ; pages++ {
		page, next := s.View().List(Filter{Pattern: "*nothing", After: after})
		if len(page) > 0 {
			t.Fatal(listedNames(page))
		}
		if next == "" {
			break
		}
		after = next
	}
	if pages < 2 {
		t.Fatalf("%d pages", pages)
	}
}

// TestListIsBoundedInSize verifies that a page is small enough for one frame, even if
// its locks have much metadata, and that all pages together still contain every lock.
func TestListIsBoundedInSize(t *testing.T) {
	const locks = 200
	y := doing(t, "open a")
	meta := "meta="
	for i := range 256 {
		meta += fmt.Sprintf("%02x:%s,", i, strings.Repeat("x", 14))
	}
	var acquires []*command.Command
	for i := range locks {
		acquires = append(acquires, y.parse(strings.Fields(fmt.Sprintf("acquire a %d lock/%04d %s", i+2, i, strings.TrimSuffix(meta, ",")))))
	}
	for some := range slices.Chunk(acquires, 25) {
		y.apply(some...)
	}
	found, after := 0, ""
	for {
		page, next := y.s.View().List(Filter{Limit: locks, After: after})
		size := 0
		for _, l := range page {
			size += len(l.Lock) + len(l.Holder.Owner) + len(l.Holder.Agent)
			for _, p := range l.Metadata {
				size += len(p.Key) + len(p.Value)
			}
		}
		if found += len(page); len(page) == 0 || size > 256<<10 {
			t.Fatalf("a page of %d locks and %d bytes", len(page), size)
		}
		if next == "" {
			break
		}
		after = next
	}
	if found != locks {
		t.Errorf("found %d of %d", found, locks)
	}
}

func TestSessions(t *testing.T) {
	v := doing(t, "open a", "open b agent=h2", "open c", "open d inc=7", "plain-acquire alice x").s.View()
	of := func(names ...string) (ids []ID) {
		for _, n := range names {
			ids = append(ids, sessionID(n))
		}
		slices.SortFunc(ids, func(a, b ID) int { return bytes.Compare(a[:], b[:]) })
		return ids
	}
	x, _ := v.Session(sessionID("a"))
	all := of("a", "c", "d")
	for name, c := range map[string]struct {
		f    SessionFilter
		want []ID
		next *ID
	}{
		"an agent's":          {SessionFilter{Agent: x.Agent}, all, nil},
		"another's":           {SessionFilter{Agent: "h2"}, of("b"), nil},
		"nobody's":            {SessionFilter{Agent: "h3"}, nil, nil},
		"another incarnation": {SessionFilter{Agent: x.Agent, NotIncarnation: x.Incarnation}, of("d"), nil},
		"after":               {SessionFilter{Agent: x.Agent, After: &all[0]}, all[1:], nil},
		"after the last":      {SessionFilter{Agent: x.Agent, After: &ID{0xff}}, nil, nil},
	} {
		t.Run(name, func(t *testing.T) {
			page, next := v.Sessions(c.f)
			var got []ID
			for _, i := range page {
				got = append(got, i.ID)
			}
			if !slices.Equal(got, c.want) || next != nil {
				t.Errorf("got %x then %x, want %x", got, next, c.want)
			}
		})
	}
	var got []ID
	for f := (SessionFilter{Agent: x.Agent, Limit: 1}); ; {
		page, next := v.Sessions(f)
		if len(page) > 1 {
			t.Fatalf("a page of %d", len(page))
		}
		for _, i := range page {
			got = append(got, i.ID)
		}
		if f.After = next; next == nil {
			break
		}
	}
	if !slices.Equal(got, all) {
		t.Errorf("in pages: %x, want %x", got, all)
	}
}

func TestMatches(t *testing.T) {
	for _, c := range []struct {
		pattern, name string
		want          bool
	}{
		{"a", "a", true}, {"a", "b", false}, {"*", "", true}, {"?", "", false}, {"a*c", "abbc", true}, {"a*c", "abb", false},
		{"*a*b*", "xxaxxbxx", true}, {"é?", "éü", true}, {"a", "ab", false}, {"ab", "a", false}, {"a**", "a", true},
		{"*" + strings.Repeat("a*", 200) + "b", strings.Repeat("a", 500), false},
	} {
		if got := Matches(c.pattern, c.name); got != c.want {
			t.Errorf("Matches(%q, %q) = %v", c.pattern, c.name, got)
		}
	}
}

func TestViewDescribes(t *testing.T) {
	y := doing(t, "establish c1", "open a agent=h7", "open b", "acquire a 2 L meta=k:v", "acquire b 2 L",
		"plain-acquire alice P", "plain-acquire bob P id=r1", "revoke L", "acquire b 3 P try")
	v := y.s.View()
	l, ok := v.Get("L")
	if !ok || l.Holder.Agent != "h7" || l.Seq != 2 || !l.Revoked || l.Waiters != 1 || l.Metadata[0].Value != "v" || l.Plain {
		t.Errorf("L: %+v", l)
	}
	if p, _ := v.Get("P"); !p.Plain || p.Holder.Owner != "alice" || p.TTLNanos != nanos("10s") {
		t.Errorf("P: %+v", p)
	}
	if _, ok := v.Get("none"); ok {
		t.Error("a lock that nobody holds is there")
	}
	if v.Index() != y.s.Index() || v.Term() != 1 {
		t.Errorf("index %d term %d", v.Index(), v.Term())
	}
	if i, ok := v.Session(sessionID("a")); !ok || i.Agent != "h7" {
		t.Errorf("session: %+v", i)
	}
	if _, ok := v.Session(sessionID("nobody")); ok {
		t.Error("nobody is there")
	}
	y.s.Revoked(func(h HoldInfo) bool {
		if h.Lock != "L" || h.Seq != 2 || h.Token != 1 || h.TTLNanos != nanos("10s") || h.Attachment != 1 {
			t.Errorf("revoked: %+v", h)
		}
		return true
	})
}

// TestViewStandsStill reads views while further entries are applied. Each view must
// still show the complete state of one index.
func TestViewStandsStill(t *testing.T) {
	s := New()
	r := rand.New(rand.NewPCG(3, 3))
	var group sync.WaitGroup
	for range 60 {
		for range 50 {
			s.Apply(s.Index()+1, 1, marshal(t, 1, someCommand(r.IntN, s)))
		}
		v, hash := s.View(), s.Hash()
		group.Go(func() {
			var b bytes.Buffer
			if err := v.Snapshot(&b); err != nil {
				t.Error(err)
			}
			again, err := Restore(&b)
			if err != nil || again.Hash() != hash {
				t.Errorf("a view moved: %v", err)
			}
			v.List(Filter{})
		})
	}
	group.Wait()
}

func snapshotOf(t testing.TB, s *State) []byte {
	t.Helper()
	return snapshotOfView(t, s.View())
}

func snapshotOfView(t testing.TB, v *View) []byte {
	t.Helper()
	var b bytes.Buffer
	if err := v.Snapshot(&b); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// mixed returns a small state that has something of every kind.
func mixed(t *testing.T) *State {
	return doing(t, "establish c1", "open a process=1 pid=3 start=4 boot=x", "open b", "acquire a 2 L meta=k:v", "acquire b 2 L prio=-4",
		"acquire b 3 L try", "ttl a 3 20s", "ack a ack=1,9", "plain-acquire alice P", "plain-acquire bob P id=r1", "revoke L").s
}

// TestSnapshotFormat verifies that a snapshot has a newer format only if the state needs
// it. Released versions refuse newer formats, because they look at the whole first line.
func TestSnapshotFormat(t *testing.T) {
	y := newStory(t)
	for _, c := range []struct{ line, format string }{
		{"establish c1", "raftlock fsm 1\n"},
		{"version 2", "raftlock fsm 1\n"},
		{"voters 5", "raftlock fsm 2\n"},
		{"version 5", "raftlock fsm 6\n"},
		{"version 6", "raftlock fsm 7\n"},
	} {
		y.line(strings.Fields(c.line))
		if got := snapshotOf(t, y.s); !bytes.HasPrefix(got, []byte(c.format)) {
			t.Errorf("after %q the snapshot begins with %q, want %q", c.line, got[:len(c.format)], c.format)
		}
	}
}

// TestRestoreNamesTheCause verifies that the error tells a file of a later version from one
// that RaftLock did not write.
func TestRestoreNamesTheCause(t *testing.T) {
	for text, want := range map[string]string{
		"raftlock fsm 8\nwith something new":  "later version",
		"raftlock fsm 10\nwith something new": "later version",
		"-- PostgreSQL database dump":         "did not write",
		"":                                    "ended early",
	} {
		if _, err := Restore(strings.NewReader(text)); !errors.Is(err, ErrSnapshot) || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

// TestRestoreRefuses verifies that Restore refuses a snapshot if any byte was changed,
// cut off or added.
func TestRestoreRefuses(t *testing.T) {
	s := mixed(t)
	t.Run("first format", func(t *testing.T) { refusesDamage(t, snapshotOf(t, s)) })
	s.version, s.voters = 2, 3
	t.Run("with voters", func(t *testing.T) { refusesDamage(t, snapshotOf(t, s)) })
	s.version, s.ticks = 3, 7
	t.Run("with ticks", func(t *testing.T) { refusesDamage(t, snapshotOf(t, s)) })
}

func refusesDamage(t *testing.T, good []byte) {
	t.Helper()
	s, err := Restore(bytes.NewReader(good))
	if err != nil {
		t.Fatal(err)
	}
	if index, err := Verify(bytes.NewReader(good)); err != nil || index != s.Index() {
		t.Fatalf("verified up to index %d: %v", index, err)
	}
	refuses := func(what string, bad []byte) {
		if s, err := Restore(bytes.NewReader(bad)); s != nil || !errors.Is(err, ErrSnapshot) {
			t.Errorf("%s: restored: %v", what, err)
		}
		if _, err := Verify(bytes.NewReader(bad)); !errors.Is(err, ErrSnapshot) {
			t.Errorf("%s: verified: %v", what, err)
		}
	}
	for i := range good {
		bad := bytes.Clone(good)
		bad[i] ^= 0x11
		refuses(fmt.Sprintf("byte %d changed", i), bad)
		refuses(fmt.Sprintf("cut at %d", i), good[:i])
	}
	refuses("a byte added", append(bytes.Clone(good), 0))
}

var errDisk = errors.New("disk")

// failing is a reader and writer that fails after `left` bytes.
type failing struct {
	left int
	from *bytes.Reader
}

func (f *failing) Write(b []byte) (int, error) {
	if f.left -= len(b); f.left < 0 {
		return 0, errDisk
	}
	return len(b), nil
}

func (f *failing) Read(b []byte) (int, error) {
	if f.left <= 0 {
		return 0, errDisk
	}
	n, err := f.from.Read(b[:min(len(b), f.left)])
	f.left -= n
	return n, err
}

func TestSnapshotErrors(t *testing.T) {
	s := mixed(t)
	good := snapshotOf(t, s)
	for i := range good {
		if err := s.View().Snapshot(&failing{left: i}); !errors.Is(err, errDisk) {
			t.Fatalf("written to %d: %v", i, err)
		}
		_, err := Restore(&failing{left: i, from: bytes.NewReader(good)})
		if !errors.Is(err, errDisk) || errors.Is(err, ErrSnapshot) {
			t.Fatalf("read to %d: %v", i, err)
		}
	}
	_, err := Restore(&failing{left: len(good), from: bytes.NewReader(good)})
	if !errors.Is(err, errDisk) {
		t.Fatalf("failed at the end: %v", err)
	}
}
