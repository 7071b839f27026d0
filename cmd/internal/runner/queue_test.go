package runner

import (
	"strings"
	"testing"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

func TestBlockedText(t *testing.T) {
	old, reader := []raftlock.Waiter{{Owner: "old", Priority: 3}}, []raftlock.Waiter{{Owner: "reader", Shared: true}}
	permits := func(queue []raftlock.Waiter) raftlock.LockInfo {
		return raftlock.LockInfo{Held: true, Holders: 2, Permit: new(int), Queue: queue}
	}
	shared := raftlock.LockInfo{Held: true, Shared: true, Queue: old}
	for name, c := range map[string]struct {
		lock  raftlock.LockInfo
		terms Terms
		want  string
	}{
		"permits were raised":  {permits(old), Terms{Permits: 5}, `only 2 of 5 permits are taken, but "old" is first in the queue and asked for --permits 2 or fewer`},
		"another kind waits":   {permits(reader), Terms{Permits: 5}, `"reader" is first in the queue and asked for --shared`},
		"a writer waits":       {shared, Terms{Shared: true}, `"old" is first in the queue and cannot share the lock with its holders; later callers wait behind it, unless their --priority is above 3`},
		"all permits are used": {permits(old), Terms{Permits: 2}, ""},
		"nobody waits":         {permits(nil), Terms{Permits: 5}, ""},
		"the caller writes":    {shared, Terms{}, ""},
		"an exclusive lock":    {raftlock.LockInfo{Held: true, Queue: old}, Terms{Permits: 5}, ""},
	} {
		if got := BlockedText(c.lock, c.terms); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
