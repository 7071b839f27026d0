package cli

import (
	"strings"
	"testing"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
)

func TestGetEndsWithThePermitsAskedFor(t *testing.T) {
	a, socket := startAgent(t)
	get := func(first, second uint32, more ...string) string {
		holders := []*raftlockv1.Holder{
			{Owner: "ann", Agent: "n1", Token: 8, Pid: 11, Permits: first},
			{Owner: "bob", Token: 9, Permit: 1, Permits: second},
		}
		a.SetLock(&raftlockv1.LockInfo{
			Name: "gpu", Held: true, Mode: raftlockv1.Mode_MODE_PERMIT, TtlNanos: 3e10, Holder: holders[0], Holders: 2, HeldBy: holders,
		})
		code, out, errs := typed(append([]string{"get", "gpu", "--socket", socket}, more...)...)
		if code != 0 {
			t.Fatalf("%d: %s", code, errs)
		}
		return out
	}
	want := get(0, 0) + "permits:  3 asked for by ann on n1, token 8\npermits:  8 asked for by bob, token 9\n"
	if got := get(3, 8); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if got := get(3, 0, "--json"); strings.Count(got, `"permits"`) != 1 {
		t.Errorf("want permits for the first holder only, got %s", got)
	}
}
