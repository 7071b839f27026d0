package query

import (
	"testing"

	"github.com/raftlock/raftlock/agent/link/linkpb"
)

func TestPageSize(t *testing.T) {
	for name, c := range map[string]struct {
		asked *linkpb.ListLocks
		want  int
	}{
		"no limit":                {&linkpb.ListLocks{}, 1000},
		"a limit":                 {&linkpb.ListLocks{Limit: 7}, 7},
		"people and no limit":     {&linkpb.ListLocks{People: true}, 100},
		"people and a low limit":  {&linkpb.ListLocks{People: true, Limit: 7}, 7},
		"people and a high limit": {&linkpb.ListLocks{People: true, Limit: 1000}, 100},
	} {
		if got := filter(c.asked).Limit; got != c.want {
			t.Errorf("%s: pages of %d locks, want %d", name, got, c.want)
		}
	}
}
