package fsm

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/raftlock/raftlock/fsm/command"
)

// recovered returns the state that the first server of a new cluster starts with, if
// nobody has a state but s.
func recovered(t testing.TB, s *State, now uint64) *State {
	t.Helper()
	return recoveredAbove(t, s, now, 0)
}

// recoveredAbove does the same if other states are known, with this highest number.
func recoveredAbove(t testing.TB, s *State, now, known uint64) *State {
	t.Helper()
	again, err := Restore(bytes.NewReader(snapshotOfView(t, s.View().Reborn("new", now, Known{Number: known}, 3))))
	if err != nil {
		t.Fatal(err)
	}
	return again
}

func TestReborn(t *testing.T) {
	old := mixed(t)
	s := recovered(t, old, monday)
	if s.ClusterID() != "new" || s.Index() != 0 || s.Term() != 0 || s.Version() != 2 || s.Voters() != 3 {
		t.Errorf("got %+v", s.header)
	}
	locks, _ := s.View().List(Filter{})
	want, _ := old.View().List(Filter{})
	if !slices.EqualFunc(locks, want, func(a, b LockInfo) bool {
		return a.Lock == b.Lock && a.Holder.Token == b.Holder.Token && a.Waiters == b.Waiters && a.Revoked == b.Revoked
	}) {
		t.Errorf("the locks are %v, want %v", locks, want)
	}
	wantCode(t, apply1(t, s, &command.Command{Kind: &command.Command_Establish{Establish: &command.Establish{ClusterId: "new"}}}), command.Code_CODE_OK)
	// The session that was open is still attached as before, and no attachment that the
	// old cluster made later can be that of another session.
	wantCode(t, apply1(t, s, acquireCommand(s, sessionID("a"), 20, "N")), command.Code_CODE_OK)
	opened(t, s, "new")
	if x, _ := s.Session(sessionID("new")); x.Attachment < monday<<21 {
		t.Errorf("a new session has attachment %d", x.Attachment)
	}
	checked(t, s)

	old.version, old.voters = 9, 5
	if s := recovered(t, old, monday); s.Version() != 9 || s.Voters() != 5 {
		t.Errorf("what the state says was changed: %+v", s.header)
	}
	if s := recovered(t, New(), monday); s.Token() <= monday<<21 || s.Voters() != 3 {
		t.Errorf("of nothing: %+v", s.header)
	}
}

// monday is the time of a backup.
const monday = 1_798_000_000

// TestRebornAgain restores one backup again and again. Each time the tokens must be
// higher than before, also if the counter is ahead of the clock.
func TestRebornAgain(t *testing.T) {
	for name, ahead := range map[string]int64{"behind the clock": -1000, "an hour ahead": 3600, "a year ahead": 365 * 86400} {
		t.Run(name, func(t *testing.T) {
			backup := New()
			backup.token = uint64(monday+ahead) << 21
			last, now := backup.Token(), uint64(monday)
			for _, later := range []uint64{0, 1, 1, 60, 3600, 86400, 1, 6 * 86400, 1, 365 * 86400} {
				now += later
				s := recovered(t, backup, now)
				if s.Token() <= last {
					t.Fatalf("%d s after the backup: tokens go on from %d, and %d was given out", now-monday, s.Token(), last)
				}
				last = s.Token() + 8000 // in a second
			}
		})
	}
}

// TestRebornRises lives through random years of a cluster, in which any of its backups is
// restored in it, and majorities start again. Guards accept each new token, because it is
// higher than all before. The attachments rise too.
func TestRebornRises(t *testing.T) {
	for seed := range uint64(40) {
		r := rand.New(rand.NewPCG(seed, 22))
		s, now, last, attached := New(), uint64(monday), uint64(0), uint64(0)
		backups := []*State{s}
		for range 100 {
			now += uint64(r.Int64N(100_000))
			switch r.IntN(4) {
			case 0:
				backups = append(backups, restored(t, s))
			case 1:
				s = recoveredAbove(t, backups[r.IntN(len(backups))], now, s.LastNumber())
			case 2:
				apply1(t, s, &command.Command{Kind: &command.Command_JumpTokens{JumpTokens: &command.JumpTokens{UnixSeconds: now}}})
			}
			token := granted(t, s)
			if token <= last || s.attachments < attached {
				t.Fatalf("seed %d: token %d after %d, attachment %d after %d", seed, token, last, s.attachments, attached)
			}
			last, attached = token, s.attachments
		}
	}
}

// TestRebornNeverRepeats lives through random years of a cluster. It is restarted, which
// makes its tokens jump, and it is lost and made anew from any of its backups. No token is
// given out twice.
func TestRebornNeverRepeats(t *testing.T) {
	for seed := range uint64(40) {
		r := rand.New(rand.NewPCG(seed, 21))
		s, now, given := New(), uint64(monday), map[uint64]bool{}
		backups := []*State{s}
		for range 100 {
			now += uint64(r.Int64N([]int64{2, 100, 100_000, 1_000_000}[r.IntN(4)]))
			switch r.IntN(5) {
			case 0:
				backups = append(backups, restored(t, s))
			case 1:
				now++
				s = recovered(t, backups[r.IntN(len(backups))], now)
			case 2:
				apply1(t, s, &command.Command{Kind: &command.Command_JumpTokens{JumpTokens: &command.JumpTokens{UnixSeconds: now}}})
			default:
				for range 1 + r.IntN(5) {
					token := granted(t, s)
					if given[token] {
						t.Fatalf("seed %d: token %d is given out twice", seed, token)
					}
					given[token] = true
				}
			}
		}
	}
}

// granted acquires a free lock, releases it, and returns the token.
func granted(t *testing.T, s *State) uint64 {
	t.Helper()
	r := apply1(t, s, &command.Command{Kind: &command.Command_PlainAcquire{PlainAcquire: &command.PlainAcquire{
		Owner: "o", Lock: "L", TtlNanos: command.TTLNanosMin, Identity: "i",
	}}})
	wantCode(t, r, command.Code_CODE_OK)
	token := r.Standings[0].Token
	wantCode(t, apply1(t, s, &command.Command{Kind: &command.Command_PlainRelease{PlainRelease: &command.PlainRelease{
		Owner: "o", Lock: "L", Token: token,
	}}}), command.Code_CODE_OK)
	return token
}

// TestFarAbove verifies that a clock that is wrong neither lowers the tokens nor uses them
// up, and that they rise above what others know.
func TestFarAbove(t *testing.T) {
	const limit = command.TokenLimit - 2*command.TokenReserve
	for name, c := range map[string]struct{ counter, now, known, atLeast, atMost uint64 }{
		"1970":                 {monday << 21, 60, 0, monday<<21 + 1<<40, monday<<21 + 1<<41},
		"2200":                 {monday << 21, 7_258_000_000, 0, monday<<21 + 1<<40, monday<<21 + 1<<41},
		"the last value":       {monday << 21, 1<<64 - 1, 0, monday<<21 + 1<<40, monday<<21 + 1<<41},
		"few are left":         {limit - 5, monday, 0, limit, limit},
		"none is left":         {command.TokenLimit - 1, monday, 0, command.TokenLimit - 1, command.TokenLimit - 1},
		"others know more":     {monday << 21, monday, monday<<21 + 1<<50, monday<<21 + 1<<50 + 1<<42, monday<<21 + 1<<50 + 1<<42},
		"known to be used up":  {monday << 21, monday, limit + 5, limit + 5, limit + 5},
		"an impossible number": {monday << 21, monday, 1<<64 - 1, command.TokenLimit - 1, command.TokenLimit - 1},
	} {
		t.Run(name, func(t *testing.T) {
			if got := farAbove(c.counter, c.now, c.known); got < c.atLeast || got > c.atMost {
				t.Errorf("got %d, want %d to %d", got, c.atLeast, c.atMost)
			}
		})
	}
}

// The old cluster may have renewed plain leases after the view was taken. Minimum times go on.
func TestRebornRestartsPlainLeases(t *testing.T) {
	y := newStory(t)
	y.replay("version 3\nplain-take ann job least=5m\ntick\ntick\ntick\n")
	s := recovered(t, y.s, monday)
	if before, after := y.s.LeaseAgeNanos(PlainID("ann", "job")), s.LeaseAgeNanos(PlainID("ann", "job")); before == 0 || after != 0 {
		t.Errorf("the lease had the age %d, and now has %d", before, after)
	}
	var more uint64
	s.Timed(func(t TimedHold) bool { more = t.MoreNanos; return true })
	if more != command.TickNanos {
		t.Errorf("%d ns of the minimum time have passed", more)
	}
}

// The lead grows with each recovery, from the longest that is known. It survives a snapshot, and no wrong clock or
// counter makes it much longer.
func TestRebornKeepsItsLead(t *testing.T) {
	const day = 24 * 3600
	for name, c := range map[string]struct {
		version, want     uint32
		lead, token, now  uint64
		known             Known
		leadDays, aheadBy uint64 // in days; aheadBy is counted from now
	}{
		"a first recovery":            {version: 5, want: 5, now: monday, leadDays: 93, aheadBy: 87},
		"a second":                    {version: 5, want: 5, now: monday, lead: 100 * day, leadDays: 193, aheadBy: 187},
		"another's lead is known":     {version: 5, want: 5, now: monday, known: Known{LeadSeconds: 100 * day}, leadDays: 193, aheadBy: 187},
		"an old backup":               {version: 4, want: 4, now: monday, known: Known{Version: 4}, aheadBy: 87},
		"an old backup, new agents":   {version: 4, want: 5, now: monday, known: Known{Version: 5}, leadDays: 93, aheadBy: 87},
		"a backup before version 6":   {version: 5, want: 6, now: monday, known: Known{Version: 6}, leadDays: 93, aheadBy: 87},
		"the counter is a year ahead": {version: 5, want: 5, now: monday, token: (monday + 365*day) << 21, leadDays: 93, aheadBy: 452},
		"the clock shows 1970":        {version: 5, want: 5, token: monday << 21, leadDays: 12, aheadBy: monday/day + 6},
		"the longest lead":            {version: 5, want: 5, now: monday, known: Known{LeadSeconds: 1 << 63}, leadDays: 12427, aheadBy: 12563},
	} {
		old := New()
		old.version, old.leadSeconds, old.token = c.version, c.lead, c.token
		s, err := Restore(bytes.NewReader(snapshotOfView(t, old.View().Reborn("new", c.now, c.known, 3))))
		if err != nil {
			t.Fatal(err)
		}
		if lead, ahead := s.LeadSeconds()/day, (s.Token()>>21-c.now)/day; s.Version() != c.want || lead != c.leadDays || ahead != c.aheadBy {
			t.Errorf("%s: version %d, a lead of %d days, and tokens %d days ahead", name, s.Version(), lead, ahead)
		}
	}
}

// An old cluster that is kept gets above the recovered one, even if that runs on and restarts for two months.
func TestOutrank(t *testing.T) {
	const later = monday + 60*24*3600
	for _, version := range []uint32{4, 5} {
		old := New()
		old.version = version
		rival := recovered(t, old, monday)
		wantCode(t, apply1(t, old, old.Outrank(monday, Known{Number: rival.LastNumber(), LeadSeconds: rival.LeadSeconds()})), command.Code_CODE_OK)
		if old.Token() <= max(rival.Token()+3*command.TokenJump, (later+rival.LeadSeconds())<<21) || old.attachments < old.Token() {
			t.Errorf("version %d: %+v is not far above %+v", version, old.header, rival.header)
		}
		if version == 5 && old.LeadSeconds() <= rival.LeadSeconds() {
			t.Errorf("the lead is %d s, and the other's %d s", old.LeadSeconds(), rival.LeadSeconds())
		}
	}
}
