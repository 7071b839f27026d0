package helm

import (
	"fmt"
	"strings"
	"testing"
)

// Without the value, an upgrade of the chart must not change the pods for its sake.
func TestJoinOnly(t *testing.T) {
	for _, set := range []bool{false, true} {
		flag := fmt.Sprint("--set=joinOnly=", set)
		voters := fmt.Sprint(render(t, flag)["StatefulSet/raftlock"].Spec)
		if got := strings.Contains(voters, "name:RAFTLOCK_JOIN_ONLY value:true"); got != set {
			t.Errorf("with %s, the voters have the variable: %t", flag, got)
		}
		notes, err := run(t, "helm", "install", "any", "raftlock", "--dry-run=client", flag)
		if err != nil {
			t.Fatalf("%v: %s", err, notes)
		}
		_, text, _ := strings.Cut(string(notes), "\nNOTES:")
		if strings.Contains(text, "wait for ever") != set || strings.Contains(text, "joinOnly=true") == set {
			t.Errorf("with %s, the notes are:%s", flag, text)
		}
	}
}
