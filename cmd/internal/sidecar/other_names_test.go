package sidecar

import (
	"strings"
	"testing"
)

func TestSettingsOfOtherServices(t *testing.T) {
	for theirs, ours := range map[string]string{
		"id": "name", "Node_ID": "name", "port": "socket", "raft-port": "peer-port", "peers": "join", "bootstrap-expect": "expect",
	} {
		for _, dashes := range []string{"-", "--"} {
			if code, _, errs := try(nil, "", "config", "show", dashes+theirs+"=1"); code != 64 || !strings.Contains(errs, "--"+ours+" takes ") {
				t.Errorf("%s%s: %d, %s", dashes, theirs, code, errs)
			}
		}
		if code, _, errs := try(nil, written(t, theirs+": 1\n"), "config", "show"); code == 0 || !strings.Contains(errs, `"`+ours+`" takes `) {
			t.Errorf("the key %s: %d, %s", theirs, code, errs)
		}
		if code, out, errs := try(map[string]string{variable(theirs): "1"}, "", "config", "show"); code != 0 || !strings.Contains(out+errs, variable(ours)+" takes ") {
			t.Errorf("%s: %d, %s", variable(theirs), code, errs)
		}
	}
}

func TestOtherNamesLeadToRealFlags(t *testing.T) {
	flags := newCommandWith(nil, "").Flags()
	for _, row := range otherNames {
		if flags.Lookup(row.ours) == nil {
			t.Errorf("there is no flag --%s", row.ours)
		}
	}
}
