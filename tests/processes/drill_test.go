package processes

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// apartFromProduction returns an agent's arguments with a key of its own, and without join targets.
func (a *agent) apartFromProduction() (args []string) {
	t := a.c.t
	keyFile := filepath.Join(a.dir, "drill.key")
	must(t, os.WriteFile(keyFile, []byte(newKeyLine(t)), 0o600))
	for i := 0; i < len(a.Flags); i++ {
		if a.Flags[i] == "--join" || a.Flags[i] == "--key-file" {
			i++
		} else {
			args = append(args, a.Flags[i])
		}
	}
	return append(args, "--key-file", keyFile)
}

// saysAll waits until the status of each agent has this text, or none if it is empty.
func saysAll(t *testing.T, agents []*agent, text string) {
	t.Helper()
	for _, a := range agents {
		a.shows(2*formTime, fmt.Sprintf("%s says %q", a.Name, text), func(st raftlock.Status) bool {
			return strings.Contains(st.Doing, text) && (text != "" || len(st.Conditions) == 0)
		})
	}
}

// An administrator rehearses a recovery on a copy of a voter, first with a key of its own, and then with production's.
func TestDrillOnAClonedVoter(t *testing.T) {
	needs.Long(t)
	parallel(t)
	c, clone := threeVoters(t)
	production, original := slices.Clone(c.agents[:3]), c.roles().voters[0]
	original.leave()
	must(t, os.CopyFS(clone.data(), os.DirFS(original.data())))
	original.start()
	c.whole(formTime, 3)
	locks := 0
	grants := func(a *agent) uint64 {
		t.Helper()
		locks++
		lock := fmt.Sprint("lock", locks)
		token := a.plainly(lock, "me")
		a.types(t, "release", lock, "--token", fmt.Sprint(token), "--owner", "me").exits(0)
		return token
	}

	// With its own key, nothing happens to production.
	withProductionsKey := clone.Flags
	clone.Flags = clone.apartFromProduction()
	clone.start()
	clone.shows(formTime, "the clone has no quorum", func(st raftlock.Status) bool { return st.ClusterID != "" && st.Reach == "NO_QUORUM" })
	if out := clone.administers(0, []*agent{clone}, "recover", "--yes", "--now"); !strings.Contains(out, "even if it is healthy") {
		t.Errorf("recover does not say that it can stop a healthy cluster:\n%s", out)
	}
	drilled := grants(clone)
	pass(5 * time.Second)
	saysAll(t, production, "")
	grants(original)

	// With production's key, gossip alone stops nothing. The clone waits before it starts Raft, as after a restore.
	clone.leave()
	wait := filepath.Join(clone.data(), "recovery")
	must(t, os.WriteFile(wait, fmt.Appendf(nil, `{"version":1,"wait":%d}`, time.Hour), 0o600))
	clone.Flags = withProductionsKey
	clone.start()
	saysAll(t, production, "more than one cluster in its gossip pool")
	pass(10 * time.Second)
	grants(original)

	// Its leader's answer stops production, whose agents keep running.
	clone.leave()
	must(t, os.Remove(wait))
	clone.start()
	saysAll(t, production, "a recovery has replaced this cluster")
	status := original.types(t, "status").exits(1)
	if !strings.Contains(status, "raftlock admin follow") || !strings.Contains(status, "raftlock admin disown") || strings.Contains(status, "repair:") {
		t.Errorf("the status does not name the two ways, and only those:\n%s", status)
	}
	original.types(t, "status", "--want", "alive").exits(0)
	original.types(t, "acquire", "refused", "--owner", "me", "--timeout", "2s").exits(75)
	if out := original.administers(75, nil, "disown"); !strings.Contains(out, "has a leader") {
		t.Errorf("disown is refused for another reason: %s", out)
	}
	clone.Kill()
	production[0].leave()
	production[0].start()
	saysAll(t, production, "a recovery has replaced this cluster")

	// One command brings it back.
	t.Log(original.administers(0, nil, "disown"))
	c.whole(formTime, 3)
	if token := grants(original); token <= drilled {
		t.Errorf("the token is %d, want one above the drill's %d", token, drilled)
	}
	saysAll(t, production, "")

	// Two new disks later, the drill's leader does not stop it again, but stops itself.
	for _, a := range production {
		if a != original {
			a.Kill()
			must(t, os.RemoveAll(a.data()))
			a.start()
			saysAll(t, production, "")
		}
	}
	original.Kill()
	others := slices.DeleteFunc(production, func(a *agent) bool { return a == original })
	clone.start()
	saysAll(t, []*agent{clone}, "has disowned it")
	pass(5 * time.Second)
	grants(others[0])
}
