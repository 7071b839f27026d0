package consensus

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// These tests play the life of a cluster twice: with the real jumps and states, and with the rule of 0.15.0. That
// rule leaves much to chance, so it is played with many draws at once.
type formerCounters [64]uint64

// tokenState is a cluster, a copy of its disks, or a backup.
type tokenState struct {
	snapshot   []byte
	former     formerCounters
	recoveries int // before it was saved
}

type tokenHistory struct {
	t       *testing.T
	rand    *rand.Rand
	now     time.Time
	wrongBy time.Duration // the hosts' clock
	rate    uint64        // grants per second
	state   *fsm.State
	former  formerCounters
	copies  []tokenState
	parent  tokenState // the cluster that the last restore replaced

	highest       uint64
	formerHighest formerCounters
	longestLead   uint64
	recoveries    int
	forgot        bool // a step began from a state that had missed a recovery, and no agent knew better
}

func newTokenHistory(t *testing.T, seed uint64) *tokenHistory {
	r := rand.New(rand.NewPCG(seed, 21))
	return &tokenHistory{t: t, rand: r, now: time.Unix(1_800_000_000, r.Int64N(1e9))}
}

// outcome says whether tokens rose in a step. formerly is true if they did so with every draw.
type outcome struct{ formerly, today bool }

// play carries out a step, and grants a lock:
//
//	found, found-4   a new cluster; the second is one of 0.15.0, which "upgrade" raises to version 5
//	restart          of most voters
//	copy             saves the disks, and a backup
//	revert N         restarts from copy N
//	restore N        makes a new cluster from backup N, and no agent knows more
//	replace N        the same, in a cluster that answers
//	revive           restarts the cluster that the last of these replaced; its tokens must be the lower ones
//	wait D, clock D  lets time pass, or makes the clock wrong by so much
//	busy             grants 30,000 locks a second from now on
func (h *tokenHistory) play(step string) outcome {
	verb, argument, _ := strings.Cut(step, " ")
	d, _ := time.ParseDuration(argument)
	var from tokenState
	if verb == "revert" || verb == "restore" || verb == "replace" {
		from = h.copies[argument[0]-'0']
	}
	switch verb {
	case "found", "found-4":
		h.forgot = h.recoveries > 0
		h.state, h.former = fsm.New(), formerCounters{}
		h.setVersion(VersionLowest)
		if verb == "found" {
			h.setVersion(command.VersionSafeDefaults)
			h.jump(firstJump(h.clock()))
		}
	case "upgrade":
		h.setVersion(command.VersionSafeDefaults)
	case "restart":
		h.restart()
	case "copy":
		h.copies = append(h.copies, h.save(h.state.View()))
	case "revert":
		h.load(from)
		h.forgot = from.recoveries < h.recoveries
		h.restart()
	case "restore", "replace":
		h.restore(from, verb == "replace")
	case "revive":
		return h.revive()
	case "wait":
		h.wait(d)
	case "clock":
		h.wrongBy = d
	case "busy":
		h.rate = 30_000
	default:
		h.t.Fatalf("unknown step %q", step)
	}
	return h.grant()
}

func (h *tokenHistory) clock() time.Time { return h.now.Add(h.wrongBy) }

func (h *tokenHistory) apply(c *command.Command) *command.Result {
	entry, err := proto.Marshal(&command.Entry{Format: command.FormatEntry, Term: 1, Commands: []*command.Command{c}})
	if err != nil {
		h.t.Fatal(err)
	}
	r := h.state.Apply(h.state.Index()+1, 1, entry).Results[0]
	if r.Code != command.Code_CODE_OK {
		h.t.Fatalf("%v is answered with %v", c, r)
	}
	return r
}

func (h *tokenHistory) setVersion(v uint32) {
	h.apply(&command.Command{Kind: &command.Command_SetVersion{SetVersion: &command.SetVersion{Version: v}}})
}

func (h *tokenHistory) jump(j jump) {
	h.apply(j.command)
	h.now = h.now.Add(j.wait)
}

func (h *tokenHistory) save(v *fsm.View) tokenState {
	var file bytes.Buffer
	if err := v.Snapshot(&file); err != nil {
		h.t.Fatal(err)
	}
	return tokenState{file.Bytes(), h.former, h.recoveries}
}

func (h *tokenHistory) load(s tokenState) {
	state, err := fsm.Restore(bytes.NewReader(s.snapshot))
	if err != nil {
		h.t.Fatal(err)
	}
	h.state, h.former = state, s.former
}

func (h *tokenHistory) restart() {
	h.now = h.now.Add(200 * time.Millisecond)
	now := unixSeconds(h.clock())
	for i, counter := range h.former {
		h.former[i] = max(now+h.rand.Uint64N(64), (counter+1<<40)>>21+1+h.rand.Uint64N(1<<15)) << 21
	}
	n := &Node{cfg: Config{Random: h.rand.Uint64N}}
	h.jump(n.jumpAfterRestart(h.state, h.clock()))
}

func (h *tokenHistory) restore(from tokenState, answers bool) {
	h.now = h.now.Add(time.Second)
	h.parent = h.save(h.state.View())
	known := fsm.Known{Version: h.state.Version()}
	if answers {
		known.Number, known.LeadSeconds = h.state.LastNumber(), h.state.LeadSeconds()
	}
	h.load(from)
	h.forgot = !answers && from.recoveries < h.recoveries
	h.recoveries++
	now := unixSeconds(h.clock())
	for i, counter := range h.former {
		h.former[i] = max(counter, now<<21) + 1<<40 + now<<21>>8
		if answers {
			h.former[i] = max(h.former[i], h.parent.former[i]+1<<42)
		}
	}
	h.load(h.save(h.state.View().Reborn("new", now, known, 3)))
	h.restart()
}

func (h *tokenHistory) revive() outcome {
	recovered := h.save(h.state.View())
	h.load(h.parent)
	h.restart()
	token, former := h.state.Token(), h.former
	h.load(recovered)
	return outcome{formerly: allAbove(h.former, former), today: h.state.Token() > token}
}

// wait lets time pass. Below version 5, no command can stand in for many grants.
func (h *tokenHistory) wait(d time.Duration) {
	h.now = h.now.Add(d)
	if grants := h.rate * uint64(d/time.Millisecond) / 1000; h.state.Version() >= command.VersionSafeDefaults {
		h.apply(&command.Command{Kind: &command.Command_RaiseTokens{RaiseTokens: &command.RaiseTokens{To: h.state.Token() + grants}}})
		for i := range h.former {
			h.former[i] += grants
		}
	}
}

func (h *tokenHistory) grant() outcome {
	h.now = h.now.Add(time.Millisecond)
	token := h.apply(&command.Command{Kind: &command.Command_PlainAcquire{PlainAcquire: &command.PlainAcquire{
		Owner: "o", Lock: "L", TtlNanos: command.TTLNanosMin, Identity: "i",
	}}}).Standings[0].Token
	h.apply(&command.Command{Kind: &command.Command_PlainRelease{PlainRelease: &command.PlainRelease{Owner: "o", Lock: "L", Token: token}}})
	for i := range h.former {
		h.former[i]++
	}
	o := outcome{formerly: allAbove(h.former, h.formerHighest), today: token > h.highest}
	h.highest, h.longestLead = max(h.highest, token), max(h.longestLead, h.state.LeadSeconds())
	for i, token := range h.former {
		h.formerHighest[i] = max(h.formerHighest[i], token)
	}
	return o
}

func allAbove(a, b formerCounters) bool {
	for i := range a {
		if a[i] <= b[i] {
			return false
		}
	}
	return true
}

// Each history has the outcome of its last step. Today's tokens rise in all earlier ones.
func TestTokenHistories(t *testing.T) {
	both, cured, neither := outcome{true, true}, outcome{false, true}, outcome{}
	for history, want := range map[string]outcome{
		"found, found":          cured,
		"found, restart, found": cured,
		"found, busy, wait 9000h, restart, wait 1h, found":                       cured,
		"found, restart, copy, restart, restart, revert 0":                       cured,
		"found, copy, restart, revert 0, revert 0":                               cured,
		"found, copy, restore 0, copy, restart, restart, revert 1":               cured,
		"found, copy, restore 0, restart, restart, restore 0":                    cured,
		"found, copy, replace 0, replace 0, copy, restart, restart, revert 1":    cured,
		"found-4, copy, upgrade, restart, copy, restart, restart, revert 1":      cured,
		"found-4, copy, upgrade, restore 0, restart, restart, restore 0":         cured,
		"found-4, restart, copy, upgrade, wait 240h, restart, restart, revert 0": cured,
		"found, copy" + strings.Repeat(", restart", 30) + ", restore 0":          cured,

		// A slow clock lands among the forgotten tokens, or below them.
		"found, restart, copy, busy, wait 10s, clock -50s, revert 0":   both,
		"found, restart, copy, busy, wait 49.9s, clock -50s, revert 0": both,
		"found, restart, copy, busy, wait 50.3s, clock -50s, revert 0": both,
		"found, restart, copy, busy, wait 1h, clock -50s, revert 0":    both,
		"found, restart, copy, busy, wait 1h, clock -9000h, revert 0":  both,
		// One boot with a fast clock.
		"found, copy, clock 720h, restart, clock 0s, restart, restore 0":                   both,
		"found, clock 9000h, restart, clock 0s, copy, restart, restore 0":                  both,
		"found, copy, restore 0, copy, clock 720h, restart, clock 0s, restart, restore 1":  both,
		"found, copy, clock 9000h, restart, clock 0s, replace 0":                           both,
		"found, copy, clock 9000h, restore 0, clock 0s, copy, restart, restart, restore 1": both,
		// The old cluster returns.
		"found, copy, restore 0, wait 2000h, revive":                              both,
		"found, copy, restore 0, copy, wait 9000h, restore 1, wait 2000h, revive": both,
		"found, copy, restore 0, wait 9000h, replace 0, wait 2000h, revive":       both,
		"found-4, copy, restore 0, wait 2000h, revive":                            both,
		// A cluster that is ahead of the clock.
		"found-4, restart, restart, upgrade, copy, busy, wait 1h, revert 0":                          both,
		"found-4, restart, restart, upgrade, copy" + strings.Repeat(", restart", 12) + ", restore 0": both,

		// The cases of "When tokens can go back" in docs/backup.md.
		"found, copy, clock 9000h, restart, clock 0s, restore 0":               neither,
		"found, copy, wait 1h, restart, restart, clock -50s, revert 0":         neither,
		"found-4, restart, restart, upgrade, copy, restart, restart, revert 0": neither,
		"found, copy, restore 0, found":                                        neither,
		"found, copy, restore 0, revert 0":                                     neither,
		"found, copy, restore 0, copy, restore 1, restore 0":                   neither,
		// In these, the former rule did better without promising it: its leads wore off, its founding read no clock,
		// and each of its restarts added six days.
		"found, copy, restore 0, wait 1000h, restore 0, wait 100h, revive":                 {formerly: true},
		"found-4, copy, restore 0, upgrade, wait 9000h, restart, restart, restart, revive": {formerly: true},
		"found, copy, restore 0, wait 9000h, restart, wait 1h, revert 0":                   {formerly: true},
		"found, copy, clock -50s, restart, clock 0s, wait 1h, revert 0":                    {formerly: true},
	} {
		for seed := range uint64(5) {
			h, steps := newTokenHistory(t, seed), strings.Split(history, ", ")
			for i, step := range steps {
				if got := h.play(step); i == len(steps)-1 && got != want || i < len(steps)-1 && !got.today {
					t.Errorf("%s (seed %d): step %d has the outcome %+v", history, seed, i, got)
					break
				}
			}
		}
	}
}

// randomStep returns a step that is possible now.
func (h *tokenHistory) randomStep(clocks []string) string {
	pick := func(from ...string) string { return from[h.rand.IntN(len(from))] }
	step := pick("restart", "restart", "restart", "copy", "wait", "wait", "revert", "restore", "replace", "revive", "upgrade", "busy", "clock", "found")
	switch {
	case step == "wait":
		return "wait " + pick("10ms", "1s", "50s", "3m", "5h", "100h", "200h", "1000h", "9000h")
	case step == "clock":
		return "clock " + pick(clocks...)
	case step == "revive" && h.parent.snapshot == nil:
		return "restart"
	case step == "revert" || step == "restore" || step == "replace":
		return fmt.Sprint(step, " ", h.rand.IntN(min(len(h.copies), 10)))
	}
	return step
}

// With right clocks, a cluster that began at the clock keeps its tokens rising, unless a step forgets a recovery.
func TestTokensRiseWithRightClocks(t *testing.T) {
	for seed := range uint64(300) {
		h, steps := newTokenHistory(t, seed), []string{"found", "copy"}
		for i := range 30 {
			if i == len(steps) {
				steps = append(steps, h.randomStep([]string{"0s"}))
			}
			got := h.play(steps[i])
			if h.state.LeadSeconds() < h.longestLead {
				break
			}
			if !got.today && steps[i] != "revive" {
				t.Fatalf("seed %d: tokens go back after %s", seed, strings.Join(steps, ", "))
			}
		}
	}
}

// Wherever the former rule was sure to keep tokens rising, today's does too. The exceptions are the last
// cases of TestTokenHistories, so a history ends if it forgets a recovery, and has a right clock at its first restart.
func TestTokensRiseWhereTheyFormerlyDid(t *testing.T) {
	compared := map[string]int{}
	for seed := range uint64(1500) {
		h := newTokenHistory(t, seed)
		steps := slices.Clone([][]string{{"found", "restart", "copy"}, {"found-4", "copy"}, {"found-4", "restart", "restart", "copy"}}[seed%3])
		for i := range 25 {
			if i == len(steps) {
				steps = append(steps, h.randomStep([]string{"0s", "0s", "0s", "-50s", "720h", "9000h"}))
			}
			got := h.play(steps[i])
			if !got.formerly || h.forgot || steps[i] == "revive" && h.state.LeadSeconds() == 0 {
				break
			}
			if !got.today {
				t.Errorf("seed %d: tokens go back after %s", seed, strings.Join(steps, ", "))
				break
			}
			compared[strings.Fields(steps[i])[0]]++
		}
	}
	for _, verb := range []string{"restart", "revert", "restore", "replace", "revive"} {
		if compared[verb] < 50 {
			t.Errorf("only %d steps of the kind %q were compared", compared[verb], verb)
		}
	}
}
