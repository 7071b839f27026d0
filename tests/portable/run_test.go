//go:build linux || darwin

package portable

import (
	"fmt"
	"strings"
	"testing"
)

func TestRun(t *testing.T) {
	a := startAgent(t)
	for _, c := range []struct {
		name, script string
		status       int
		says, output string
	}{
		{"status", `raftlock run $x -- sh -c 'exit 3'`, 3, "", ""},
		{"no such command", `raftlock run $x -- no-such-command`, 127, "PATH", ""},
		{"no agent", `raftlock --socket nothing run --try $x -- true`, 69, "no agent", ""},
		{"nested", `raftlock run $x -- raftlock run $x -- true`, 64, "would wait for ever", ""},
		{"a leftover that ends", `raftlock run $x -- sh -c '(sleep 0.3; echo child) &'; echo next`, 0, "", "child\nnext\n"},
		{"a leftover that stays", `raftlock run --stop-timeout 50ms $x -- sh -c 'sleep 60 & exit 5'`, 5, "stopping process group", ""},
		{"a leftover of a success", `raftlock run --stop-timeout 50ms $x -- sh -c '(sleep 6; echo child) &'`, 0, "the lock is kept until they end", "child\n"},
		{"a leftover that takes too long", `raftlock run --hold-at-most 1s $x -- sh -c 'sleep 60 &'`, 76, "left running were stopped", ""},
		{"a revoked leftover", `raftlock run $x -- sh -c '(sleep 1; raftlock admin force-release --yes $x >/dev/null; sleep 60) &'`, 76, "left running were stopped", ""},
		{"TERM for a leftover", `raftlock run $x -- sh -c '(sleep 1; kill $PPID; exec sleep 60) &'`, 76, "got a signal", ""},
		{"too long", `raftlock run --hold-at-most 300ms $x -- sleep 60`, 76, "--hold-at-most", ""},
		{"revoked", `raftlock run --stop-timeout 50ms $x -- sh -c 'trap "" TERM; sleep 60 & raftlock admin force-release --yes $x >/dev/null; wait'`, 76, "was killed", ""},
		{"TERM", `raftlock run $x -- sh -c 'sleep 60 & kill $PPID; wait'`, 143, "", ""},
		{"TERM while waiting", `raftlock run $x -- sh -c 'RAFTLOCK_RUNS= raftlock run $x -- echo started &
			until [ "$(raftlock ls --contested $x | grep -c $x)" != 0 ]; do sleep 0.05; done; kill $!; wait $!'`, 143, "", ""},
		{"single child", `raftlock run --single-child $x -- sh -c 'cd $(mktemp -d); trap "echo master; touch hup" HUP; (until [ -e hup ]; do sleep 0.05; done; rm -r $PWD; echo worker) & kill -HUP $PPID; wait; wait'`, 0, "", "master\nworker\n"},
		{"a leftover after TERM", `raftlock run --single-child $x -- sh -c 'trap "(sleep 0.3; echo saved) & exit 0" TERM; kill $PPID; while :; do sleep 0.05; done'`, 0, "", "saved\n"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			lock := strings.ReplaceAll(c.name, " ", "-")
			if got := start(t, a, "export x="+lock+"; "+c.script).ends(c.status, c.says); got != c.output {
				t.Errorf("got %q, want %q", got, c.output)
			}
		})
	}
}

func TestRunStopsItsCommandWithoutRenewals(t *testing.T) {
	a := startAgent(t)
	agent := start(t, a, "exec raftlock-sidecar --test")
	_, socket, _ := strings.Cut(agent.line(), `"socket":"`)
	socket, _, _ = strings.Cut(socket, `"`)
	holder := start(t, a, "raftlock --socket "+socket+" run --ttl 4s x -- sh -c 'sleep 60 & echo began; wait'")
	holder.line()
	_, _ = fmt.Fprintln(agent.in, `{"do":"disconnect"}`)
	holder.ends(76, "not renewed in time")
	_ = agent.in.Close()
	agent.ends(0, "")
}
