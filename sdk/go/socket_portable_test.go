//go:build darwin || portable

package raftlock

import (
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func TestSocketOfMakeRunIsTheDefault(t *testing.T) {
	needs.Also(t, "portable")
	t.Setenv("RAFTLOCK_SOCKET", "")
	t.Setenv("HOME", "/Users/ada")
	for state, want := range map[string]string{"": "/Users/ada/.local/state/raftlock-dev/raftlock.sock", "/state": "/state/raftlock-dev/raftlock.sock"} {
		t.Setenv("XDG_STATE_HOME", state)
		if got := Socket(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
