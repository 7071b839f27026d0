package roles

import (
	"slices"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/agent/link/linkpb"
)

func TestMachineWarnings(t *testing.T) {
	const cure, wait = " voters; spread the voters", " voters; move no voter"
	// Each word is the machine of a member, or "-" for none, and perhaps the member's state.
	for layout, want := range map[string][]string{
		"a":                         nil,
		"a b c":                     nil,
		"a a b b c":                 nil,
		"- - -":                     nil,
		"a a - - -":                 nil,
		"a b c a:standby a:standby": nil,
		"a a:down b c d":            nil,
		"a a -":                     {"machine a fails, because it has 2 of the 3" + cure},
		"a a a b c":                 {"machine a fails, because it has 3 of the 5" + cure},
		"a a a:down b c":            {"machine a fails, because it has 3 of the 5" + wait},
		"a a b c:removed c:removed": {"machine a fails, because it has 2 of the 3" + wait},
		"a a a a a":                 {"machine a fails, because it has 5 of the 5" + cure},
		"b b a a":                   {"machine a fails, because it has 2 of the 4" + cure, "machine b fails, because it has 2 of the 4" + cure},
		"a a b b -:down":            {"machine a or b fails, until"},
		"a a b b:lags c":            {"machine a fails, until"},
		"a b:lags c:down":           {"machine a or b fails, until"},
		"a a a:down b b":            {"machine a fails, because it has 3 of the 5" + wait, "machine b fails, until"},
	} {
		var members linkpb.MembersAnswer
		for word := range strings.FieldsSeq(layout) {
			machine, state, _ := strings.Cut(word, ":")
			if state != "standby" {
				members.Voters++
			}
			if state == "removed" {
				continue
			}
			members.Servers = append(members.Servers, &linkpb.RaftServer{
				Machine: strings.Trim(machine, "-"), Voter: state != "standby", Silent: state == "down", Unverified: state == "lags",
			})
		}
		if got := machineWarnings(&members).Sentences(); !slices.EqualFunc(got, want, strings.Contains) {
			t.Errorf("%s: got %q, want %q", layout, got, want)
		}
	}
}
