package membership

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// original is the agent from which the one under test was copied. It does not answer while its role is nil.
type original struct {
	*memory
	role atomic.Pointer[linkpb.TermAnswer]
}

func (*original) Claims(string) []string { return nil }

func (o *original) Ask(context.Context, string, *linkpb.Question) (*linkpb.Answer, error) {
	role := o.role.Load()
	if role == nil {
		return nil, errRefused
	}
	return &linkpb.Answer{ServerId: "s1", Incarnation: 1, Answer: &linkpb.Answer_Term{Term: role}}, nil
}

// What counts is the number of voters today, and not that in the copy.
func TestCloneOfTheOnlyVoterKeepsWaiting(t *testing.T) {
	one := []Member{{ServerID: "s1", Address: "at-n1"}}
	three := append(one[:1:1], Member{ServerID: "s2", Address: "at-n2"}, Member{ServerID: "s3", Address: "at-n3"})
	for name, c := range map[string]struct {
		copied []Member
		today  *linkpb.TermAnswer
		waits  bool
	}{
		"the only voter":           {one, &linkpb.TermAnswer{Member: true, Voters: 1}, true},
		"the last of three voters": {three, &linkpb.TermAnswer{Member: true, Voters: 1}, true},
		"one of three by now":      {one, &linkpb.TermAnswer{Member: true, Voters: 3}, false},
		"the only voter's standby": {one, &linkpb.TermAnswer{Member: true, Voters: 1, Standby: true}, false},
		"another waiting copy":     {one, &linkpb.TermAnswer{}, false},
		"a voter that was stopped": {one, nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o := &original{memory: newMemory()}
				o.role.Store(c.today)
				d := NewDuplicates(DuplicatesConfig{
					Self: Self{Name: "clone", Address: "at-clone", ServerID: "s1", Incarnation: 2}, Network: o, Gossip: o,
					Store: o, Votes: func() bool { return false }, Log: slog.New(slog.DiscardHandler),
				})
				time.AfterFunc(10*time.Second, func() { o.role.Store(nil) })
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
				defer cancel()
				if waits := d.AwaitNone(ctx, c.copied) != nil; waits != c.waits {
					t.Fatalf("the clone still waits: %t", waits)
				}
				time.Sleep(time.Minute)
				if got := d.Problem().GetText(); strings.Contains(got, "which ran at at-n1") != c.waits || !c.waits && got != "" {
					t.Errorf("the clone says %q", got)
				}
			})
		})
	}
}
