package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func busyScenarios(t *testing.T) []scenario {
	chosen, err := choose("busy application")
	devagent.Must(t, err)
	return chosen
}

// TestOurClientsPass has the clients of JSON lines.
func TestSDKsPassInABusyApplication(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	c := newCluster(t)
	for _, client := range []string{"go", "python", "asyncio"} {
		t.Run(client, func(t *testing.T) {
			var out strings.Builder
			if !runAll(t.Context(), &out, c, driverOf(t, client), busyScenarios(t)) || strings.Contains(out.String(), "skip") {
				t.Errorf("the client failed, or its driver lacks a command:\n%s", &out)
			}
		})
	}
}

// A driver may answer yes to each "knows".
func TestDriversThatClaimEveryCommandSkipTheBusyApplication(t *testing.T) {
	needs.Only(t, "clients")
	needs.Long(t)
	t.Parallel()
	c, chosen := newCluster(t), busyScenarios(t)
	for _, reaction := range []string{"echo ok", "echo unsupported", "echo failed", "exit 1"} {
		var out strings.Builder
		driver := []string{"sh", "-c", "read line; echo yes; read line; " + reaction}
		if !runAll(t.Context(), &out, c, driver, chosen) || strings.Count(out.String(), "skip ") != len(chosen) {
			t.Errorf("with a driver that does %q:\n%s", reaction, &out)
		}
	}
}

func TestBusyApplicationFindsLateTimeoutsAndSpinning(t *testing.T) {
	needs.Only(t, "clients")
	needs.Long(t)
	t.Parallel()
	const wrapper = `while :; do :; done & sed -u 's/ 1000 0$/ 3100 0/' | "$@"`
	driver := slices.Concat([]string{"sh", "-c", wrapper, "sh"}, driverOf(t, "go"))
	var out strings.Builder
	runAll(t.Context(), &out, newCluster(t), driver, busyScenarios(t))
	for _, want := range []string{"full pool: basic use: a wait ", "only holds a lock used"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the result lacks %q:\n%s", want, &out)
		}
	}
}
