package service

import (
	"slices"
	"testing"

	"github.com/raftlock/raftlock/agent/local/plain"
	"github.com/raftlock/raftlock/agent/local/session"
)

func TestDrainNamesOnlyTheFirstWaiters(t *testing.T) {
	if lines := describeWaiters(nil, nil); lines != nil {
		t.Errorf("without waiters: %q", lines)
	}
	many := slices.Repeat([]session.Waiter{{Lock: "b", Identity: "uid:1"}}, waitersNamedMax+2)
	want := slices.Concat([]string{`  "a": "me"`}, slices.Repeat([]string{`  "b": uid:1`}, waitersNamedMax-1), []string{"  and 3 more"})
	if got := describeWaiters(many, []plain.Waiter{{Lock: "a", Owner: "me"}})[1:]; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}
