package sidecar

import (
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/needs"
)

// systemd reads a credential as root. The service has to read every other file itself.
func TestCheckKnowsWhoReadsTheKey(t *testing.T) {
	needs.Slow(t)
	if !needs.Root(t, "the check on behalf of the service's user") {
		return
	}
	defer func(was string) { serviceUser = was }(serviceUser)
	serviceUser = "nobody"
	store := t.TempDir()
	key := keyIn(t, store, keyCredential)
	policy := written(t, "rules:\n- who: anyone\n  may: take\n")
	for _, c := range []struct {
		name       string
		args       []string
		unreadable string
	}{
		{"a credential", nil, ""},
		{"the same file as key-file", []string{"--key-file", key}, key},
		{"a credential, and a policy that only root can read", []string{"--policy-file", policy}, policy},
	} {
		t.Run(c.name, func(t *testing.T) {
			verdict, warning := ": ok\n", ""
			if c.unreadable != "" {
				verdict = ": ok for root, but raftlock.service would fail\n"
				warning = "warning: " + c.unreadable + ": the user nobody cannot read it"
			}
			code, out, errs := try(map[string]string{credentialsVariable: store}, "", append([]string{"config", "check", "--expect", "1"}, c.args...)...)
			got, _, _ := strings.Cut(errs, ", so raftlock.service would fail")
			if code != 0 || !strings.HasSuffix(out, verdict) || got != warning {
				t.Errorf("got status %d, %q and %q; want 0, %q and %q", code, out, errs, verdict, warning)
			}
		})
	}
}
