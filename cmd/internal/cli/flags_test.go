package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/cmd/internal/exitcode"
)

// commandTree returns cmd and all commands below it.
func commandTree(cmd *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{cmd}
	for _, below := range cmd.Commands() {
		all = append(all, commandTree(below)...)
	}
	return all
}

// mayBeEmpty lists the flags whose empty value cannot take a lock from anybody.
var mayBeEmpty = map[string][]string{
	"raftlock":                     {"socket"},
	"raftlock acquire":             {"owner", "request-id"},
	"raftlock admin":               {"admin-socket"},
	"raftlock admin force-release": {"why"},
	"raftlock admin may":           {"pod", "unit"},
	"raftlock ask":                 {"why"},
	"raftlock bench":               {"prefix"},
	"raftlock demo":                {"dir", "page", "sidecar"},
	"raftlock hold":                {"owner", "request-id"},
	"raftlock ls":                  {"after", "owner", "pattern", "user"},
	"raftlock members":             {"admin-socket", "tenant"},
	"raftlock release":             {"owner"},
	"raftlock renew":               {"owner"},
	"raftlock snapshot restore":    {"admin-socket"},
	"raftlock snapshot save":       {"admin-socket"},
	"raftlock status":              {"want"},
	"raftlock trace":               {"listen"},
	"raftlock watch":               {"after", "pattern"},
}

// endsHolds has the arguments with which a command would end holds of the lock "readers".
var endsHolds = map[string][]string{
	"raftlock admin force-release": {"readers", "readers --yes", "readers --yes --now", "readers --yes --token 1", "--yes", "--yes --pattern *", "--yes --owner other"},
	"raftlock release":             {"readers --owner other"},
}

func TestFlagsOfOneKindAreReadAlike(t *testing.T) {
	for _, cmd := range commandTree(newRoot()) {
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			path := cmd.CommandPath()
			accepts := func(text string) bool { return f.Value.Set(text) == nil }
			switch {
			case accepts("90s") && !accepts("soon"):
				t.Run(path+" --"+f.Name, func(t *testing.T) { checkDurationFlag(t, f) })
			case accepts("") && !slices.Contains(mayBeEmpty[path], f.Name):
				t.Run(path+" --"+f.Name, func(t *testing.T) { checkEmptySelector(t, path, f.Name) })
			}
		})
	}
}

func checkDurationFlag(t *testing.T, f *pflag.Flag) {
	for text, want := range map[string]string{"300": "5m0s", "0.5": "500ms", "5min": "5m0s", "5 minutes": "5m0s", "1m30": "1m30s", "1d": "24h0m0s"} {
		if err := f.Value.Set(text); err != nil || f.Value.String() != want {
			t.Errorf("%q: got %v, %v, want %s; define the flag with durationVar", text, f.Value, err, want)
		}
	}
	if f.Value.Set("") == nil {
		t.Error("an empty duration is accepted")
	}
}

func checkEmptySelector(t *testing.T, path, flag string) {
	if endsHolds[path] == nil {
		t.Fatal("this flag can be empty: if it selects holds to end, add its command to endsHolds; otherwise add it to mayBeEmpty")
	}
	a, socket := startAgent(t)
	t.Setenv("RAFTLOCK_SOCKET", socket)
	t.Setenv("RAFTLOCK_ADMIN_SOCKET", socket)
	a.OtherTakes("readers")
	a.SetLock(&raftlockv1.LockInfo{Name: "readers", Held: true, Holders: 3})
	for _, args := range endsHolds[path] {
		before := len(a.Events())
		code, _, errs := typed(append(strings.Fields(path + " " + args)[1:], "--"+flag, "")...)
		if did := a.Events()[before:]; code != exitcode.Usage || len(did) > 0 {
			t.Errorf("%s: got %d, %q and the events %q; refuse the empty value, or add the flag to mayBeEmpty if it selects no holds", args, code, errs, did)
		}
	}
}

func TestEmptySessionSelectsTheOnlyHolder(t *testing.T) {
	a, socket := startAgent(t)
	a.OtherTakes("a")
	code, _, errs := typed("admin", "force-release", "a", "--session", "", "--why", "", "--yes", "--admin-socket", socket)
	if code != 0 || errs != "" || !slices.Contains(a.Events(), "revoke a") {
		t.Errorf("%d, %q, %q", code, errs, a.Events())
	}
}
