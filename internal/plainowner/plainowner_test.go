package plainowner

import "testing"

// The Python client makes the same name, and so must every release: a repeat may come from any of them.
func TestOwnerFollowsTheRequestID(t *testing.T) {
	if got := Of("r1"); got != "auto-82f3e9c695dc6b8d1b11818d" || got == Of("r2") || !Generated(got) {
		t.Errorf("got %q", got)
	}
}

func TestChosenOwnersAreNotGenerated(t *testing.T) {
	for _, owner := range []string{"", "nightly", "auto-", "auto-deploy", "auto-12", "82f3e9c695dc6b8d1b11818d", Of("r1") + "00"} {
		if Generated(owner) {
			t.Errorf("%q counts as generated", owner)
		}
	}
}
