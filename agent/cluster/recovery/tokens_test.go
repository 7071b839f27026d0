package recovery

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// The figures of "When tokens can go back" in docs/backup.md, for a cluster that makes long jumps: it is ahead of
// the clock, or below version 5. (Package consensus tests the others.) Tokens jump whenever a majority restarts at once,
// and a restore or recovery jumps further. Unless there was another restore or recovery, that
// covers this many restarts:
//
//	12  since the backup was saved, or since the recovering host was up to date
//	12  since the very first start, for a recovery with --empty
//	3   since a reachable voter or standby was up to date, whatever the backup's age
//	0   since they were copied, if a majority's data directories are restored
//
// After about 130 restores and recoveries, or above 6 x 10^15, restarts no longer make tokens jump.
// Restored data directories then always repeat tokens.
const (
	restartsAfterBackup = 12
	restartsAfterCopy   = 3
	clocksApart         = 6 * 24 * 3600 // seconds
)

// years is the life of a cluster and its successors. The state is the real one. The model is the
// rule of the page: it knows no token, and only counts what a copy of the state has missed.
type years struct {
	t     *testing.T
	rand  *rand.Rand
	state *fsm.State
	now   uint64 // unix seconds
	// restarts of a majority, and clusters made by a restore or a recovery, so far.
	restarts, clusters int
	highest            uint64 // of all tokens that were given out
}

// savedState is a backup, the state of an agent that was cut off, or an image of the voters' disks.
type savedState struct {
	file               []byte
	restarts, clusters int
}

func (y *years) must(err error) {
	y.t.Helper()
	if err != nil {
		y.t.Fatal(err)
	}
}

func (y *years) save(v *fsm.View) savedState {
	var file bytes.Buffer
	y.must(v.Snapshot(&file))
	return savedState{file.Bytes(), y.restarts, y.clusters}
}

func (y *years) load(s savedState) *fsm.State {
	state, err := fsm.Restore(bytes.NewReader(s.file))
	y.must(err)
	return state
}

// missedAtMost reports whether a copy has missed no new cluster, and at most so many restarts.
func (y *years) missedAtMost(s savedState, restarts int) bool {
	return s.clusters == y.clusters && y.restarts-s.restarts <= restarts
}

// clock reads the wall clock of some host.
func (y *years) clock() uint64 { return y.now + y.rand.Uint64N(clocksApart) }

func (y *years) apply(c *command.Command) *command.Result {
	entry, err := proto.Marshal(&command.Entry{Format: command.FormatEntry, Term: 1, Commands: []*command.Command{c}})
	y.must(err)
	return y.state.Apply(y.state.Index()+1, 1, entry).Results[0]
}

// restart is a power cut: the next leader makes the tokens jump. It adds the most that it may, 2^36.
func (y *years) restart() {
	seconds := max(y.clock(), (y.state.Token()+command.TokenJump)>>21) + 1<<36>>21
	y.apply(&command.Command{Kind: &command.Command_JumpTokens{JumpTokens: &command.JumpTokens{UnixSeconds: seconds}}})
	y.restarts++
}

// begin makes a new cluster from a copy, as prepareChild does.
func (y *years) begin(from savedState, known uint64) {
	y.state = y.load(y.save(y.load(from).View().Reborn("new", y.clock(), fsm.Known{Number: known}, 3)))
	y.clusters++
}

// rises takes a lock and releases it, and reports whether its token is the highest so far.
func (y *years) rises() bool {
	r := y.apply(&command.Command{Kind: &command.Command_PlainAcquire{PlainAcquire: &command.PlainAcquire{
		Owner: "o", Lock: "L", TtlNanos: command.TTLNanosMin, Identity: "i",
	}}})
	if r.Code != command.Code_CODE_OK || r.Standings[0].Token >= 1<<53 {
		y.t.Fatalf("an acquire is answered with %v", r)
	}
	token := r.Standings[0].Token
	y.apply(&command.Command{Kind: &command.Command_PlainRelease{PlainRelease: &command.PlainRelease{Owner: "o", Lock: "L", Token: token}}})
	before := y.highest
	y.highest = max(before, token)
	return token > before
}

// step does something random. It returns what that was, and whether the page promises that
// tokens rise.
func (y *years) step(copies []savedState) (what string, promised bool) {
	recent := func() savedState { return copies[max(0, len(copies)-1-y.rand.IntN(3))] }
	from := recent()
	if y.rand.IntN(4) == 0 {
		from = copies[y.rand.IntN(len(copies))]
	}
	promised = y.missedAtMost(from, restartsAfterBackup)
	switch y.rand.IntN(9) {
	case 0: // or a recovery from an agent's copy
		y.begin(from, 0)
		return "restore", promised
	case 1:
		inReach := recent()
		promised = promised || y.missedAtMost(inReach, restartsAfterCopy)
		y.begin(from, y.load(inReach).LastNumber())
		return "restore with a copy in reach", promised
	case 2:
		promised = y.missedAtMost(copies[0], restartsAfterBackup)
		y.begin(copies[0], 0)
		return "recover --empty", promised
	case 3:
		y.begin(from, y.highest)
		return "restore --above", true
	case 4:
		if from.clusters == y.clusters {
			promised = y.missedAtMost(from, 0)
			y.state = y.load(from)
			y.restart()
			return "old disks", promised
		}
	}
	for range []int{1, 1, restartsAfterCopy, restartsAfterBackup, 20}[y.rand.IntN(5)] {
		y.restart()
	}
	return "power cuts", true
}

// TestTokensOverTheYears checks docs/backup.md against random sequences of power cuts, restores
// and recoveries. Tokens rise whenever the page says so. Each exception that it names does happen,
// and --above then helps.
func TestTokensOverTheYears(t *testing.T) {
	needs.Slow(t)
	rose, fell := map[string]int{}, map[string]int{}
	seeds := uint64(300)
	if testing.Short() {
		seeds = 60
	}
	for seed := range seeds {
		y := &years{t: t, rand: rand.New(rand.NewPCG(seed, 53)), state: fsm.New()}
		y.now = 1_700_000_000 + y.rand.Uint64N(1_000_000_000) // 2023 to 2055
		copies := []savedState{y.save(y.state.View())}
		for step := range 30 {
			y.now += y.rand.Uint64N([]uint64{2, 100, 100_000, 10_000_000}[y.rand.IntN(4)])
			switch what, promised := y.step(copies); {
			case y.rises():
				rose[what]++
			case promised:
				t.Fatalf("seed %d, step %d: tokens go back after %s", seed, step, what)
			default:
				fell[what]++
				if y.begin(y.save(y.state.View()), y.highest); !y.rises() {
					t.Fatalf("seed %d, step %d: --above does not help after %s", seed, step, what)
				}
			}
			if y.rand.IntN(2) == 0 {
				copies = append(copies, y.save(y.state.View()))
			}
		}
	}
	t.Logf("rose: %v; went back: %v", rose, fell)
	for _, what := range []string{"restore", "restore with a copy in reach", "recover --empty", "old disks"} {
		if rose[what] == 0 || fell[what] == 0 {
			t.Errorf("after %s, tokens rose %d times and went back %d times", what, rose[what], fell[what])
		}
	}
}

// Neither the highest --above nor any number of recoveries takes a token to 2^53.
func TestTokensStayBelowTheLimit(t *testing.T) {
	needs.Slow(t)
	for _, above := range []uint64{0, AboveMax} {
		y := &years{t: t, rand: rand.New(rand.NewPCG(1, 53)), state: fsm.New(), now: 1_800_000_000, highest: above}
		for i := range 1000 {
			y.begin(y.save(y.state.View()), y.highest)
			y.restart()
			if !y.rises() {
				t.Fatalf("above %d: tokens go back at recovery %d", above, i)
			}
		}
	}
}
