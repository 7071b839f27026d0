package fsm_test

import (
	"bytes"
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/tests/helpers/lockmodel"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// TestModel verifies after every command that the state machine and the model did the
// same.
func TestModel(t *testing.T) {
	needs.Also(t, "search")
	needs.SeedRapid()
	rapid.Check(t, func(t *rapid.T) {
		p := newPairing(t)
		d := func(n int) int { return rapid.IntRange(0, n-1).Draw(t, "d") }
		if d(4) > 0 {
			p.upgrade()
		}
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			p.step(d)
		}
	})
}

// TestModelLong applies long series of commands. They reach states that the short
// series of rapid never reach.
func TestModelLong(t *testing.T) {
	needs.Long(t)
	for seed := range uint64(20) {
		r := rand.New(rand.NewPCG(seed, 1))
		p := newPairing(t)
		if seed%4 > 0 {
			p.upgrade()
		}
		for range 1000 {
			p.step(r.IntN)
		}
	}
}

// FuzzCommands verifies that the state machine and the model do the same.
func FuzzCommands(f *testing.F) {
	f.Add([]byte("an open, an acquire, and what else these letters are"))
	f.Add(bytes.Repeat([]byte{0, 3, 7, 1, 12, 5, 19, 4, 2}, 30))
	f.Fuzz(func(t *testing.T, data []byte) {
		d, left := drawing(data)
		p := newPairing(t)
		for range 200 {
			if !left() {
				break
			}
			p.step(d)
		}
		fsm.Restored(t, p.s)
	})
}

// drawing returns a function that takes its numbers from the fuzzer's bytes. When there are
// no more bytes, it returns zeros.
func drawing(data []byte) (d func(int) int, left func() bool) {
	at := 0
	d = func(n int) int {
		if at >= len(data) {
			return 0
		}
		at++
		v := int(data[at-1])
		if n > 256 && at < len(data) {
			at++
			v = v<<8 | int(data[at-1])
		}
		return v % n
	}
	return d, func() bool { return at < len(data) }
}

// failer is what a testing.T and a rapid.T have in common.
type failer interface {
	Helper()
	Fatalf(string, ...any)
}

// pairing applies the same commands to a state and to a model, and compares the two.
type pairing struct {
	t failer
	s *fsm.State
	m *lockmodel.Model
	// told is what somebody knows who heard of every change: the tokens of each lock's holds.
	told map[string][]uint64
}

// logTerm is the term in which all entries are stored.
const logTerm = 3

func newPairing(t failer) *pairing {
	return &pairing{t: t, s: fsm.New(), m: lockmodel.New(), told: map[string][]uint64{}}
}

// upgrade raises the cluster's version, so that all kinds of commands have an effect.
func (p *pairing) upgrade() {
	p.apply(logTerm, &command.Command{Kind: &command.Command_SetVersion{SetVersion: &command.SetVersion{Version: command.VersionNewest}}})
}

// step applies a random entry.
func (p *pairing) step(d func(int) int) {
	p.t.Helper()
	term := uint64(logTerm)
	if d(20) == 0 {
		term--
	}
	cs := make([]*command.Command, 1+d(3))
	for i := range cs {
		cs[i] = fsm.SomeCommand(d, p.s)
	}
	if d(4) == 1 {
		cs = slices.Insert(cs, d(len(cs)+1), &command.Command{Kind: &command.Command_Tick{Tick: &command.Tick{}}})
	}
	settled, ok := p.s.AnswerWithoutLog(cs[0])
	before := p.s.HashOfTables()
	out := p.apply(term, cs...)
	// What needs no log must have the same answer with it, and change nothing.
	if ok && !out.Void && len(cs) == 1 && cs[0].AckMark == 0 && cs[0].AckAbove == nil {
		if !proto.Equal(settled, out.Results[0]) || p.s.HashOfTables() != before {
			p.t.Fatalf("%v was settled\n as  %v\n got %v", cs[0], settled, out.Results[0])
		}
	}
}

func (p *pairing) apply(term uint64, cs ...*command.Command) fsm.Outcome {
	p.t.Helper()
	entry := &command.Entry{Format: command.FormatEntry, Term: term, Commands: cs}
	data, err := proto.Marshal(entry)
	if err != nil {
		p.t.Fatalf("marshal: %v", err)
	}
	out := p.s.Apply(p.s.Index()+1, logTerm, data)
	_, err = p.m.Follow(logTerm, entry, out)
	if err = cmp.Or(err, p.s.Check(), p.m.Compare(p.s)); err != nil {
		p.t.Fatalf("after %v: %v", cs, err)
	}
	for session, want := range p.m.Standings() {
		if got := p.s.StandingOf(session, want.Seq); !proto.Equal(got, want) {
			p.t.Fatalf("standing %v, want %v", got, want)
		}
	}
	p.hear(out.Changes)
	return out
}

// hear applies changes to what was told.
func (p *pairing) hear(changes []fsm.Change) {
	for _, c := range changes {
		at := slices.Index(p.told[c.Lock], c.Token)
		switch {
		case c.Kind == fsm.ChangeTaken:
			p.told[c.Lock] = append(p.told[c.Lock], c.Token)
		case c.Kind == fsm.ChangeConverted && len(p.told[c.Lock]) == 1:
			p.told[c.Lock][0] = c.Token
		case at < 0:
			p.t.Fatalf("change %+v of a hold that nobody was told of: %v", c, p.told)
		case c.Kind == fsm.ChangeFreed:
			p.told[c.Lock] = slices.Delete(p.told[c.Lock], at, at+1)
		}
	}
	for lock, tokens := range p.told {
		var held []uint64
		for _, hold := range p.m.Holds(lock) {
			held = append(held, hold.Token)
		}
		slices.Sort(held)
		slices.Sort(tokens)
		if !slices.Equal(held, tokens) {
			p.t.Fatalf("%q is held with %v, and the changes say %v", lock, held, tokens)
		}
	}
}
