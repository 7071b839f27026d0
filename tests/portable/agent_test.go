//go:build linux || darwin

package portable

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestFirstStepsOfTheReadme(t *testing.T) {
	a := startAgent(t)
	readme, err := os.ReadFile(root + "/README.md")
	must(t, err)
	steps := regexp.MustCompile(`(?m)^(export RAFTLOCK_SOCKET.*\n)(?s:.*?)^(\./bin/raftlock .*second has token.*)$`).FindSubmatch(readme)
	if steps == nil {
		t.Fatal("README.md has no export of RAFTLOCK_SOCKET that is followed by a second job")
	}
	if got := start(t, a, "unset RAFTLOCK_SOCKET\n"+string(steps[1])+string(steps[2])).ends(0, ""); !strings.HasPrefix(got, "second has token ") {
		t.Errorf("got %q", got)
	}
}

// The Mac's bash 3.2 has no mapfile, and macOS has no nproc.
func TestMakeRunNeedsOnlyWhatAMacHas(t *testing.T) {
	a := startAgent(t)
	clone, err := filepath.Abs(root)
	must(t, err)
	// make only prints its commands, and only the scripts among them are run: the others would replace bin/.
	start(t, a, fmt.Sprintf(`set -e; mkdir mac; printf '#!/bin/sh\ntouch %%q/used\n' "$PWD" >mac/nproc; chmod +x mac/nproc
		echo 'enable -n mapfile readarray' >mac/bashrc; export PATH=$PWD/mac:$PATH BASH_ENV=$PWD/mac/bashrc BASH_COMPAT=32 HOME=%q; here=$PWD
		cd %q; make --dry-run run >"$here/steps"; grep -q -e --dev "$here/steps"; grep tools/ "$here/steps" >"$here/scripts"
		bash -e "$here/scripts"; test ! -e "$here/used"`, os.Getenv("HOME"), clone)).ends(0, "")
}

func TestCommands(t *testing.T) {
	a := startAgent(t)
	got := start(t, a, `set -e; token=$(raftlock acquire x --owner me); echo $token; raftlock ls; raftlock get x; raftlock release x --token $token; raftlock status`).ends(0, "")
	if !strings.Contains(got, "development only") {
		t.Errorf("status does not warn: %s", got)
	}
	for _, command := range []string{"hold --pid 1 x", "top", "demo"} {
		start(t, a, "raftlock "+command).ends(64, "needs Linux")
	}
}

func TestOnlyForDevelopment(t *testing.T) {
	a := startAgent(t)
	start(t, a, `raftlock-sidecar --data-dir "$PWD/data" --socket s --admin-socket a --bind 127.0.0.1 --expect 1; s=$?; [ ! -e data ] && exit $s`).
		ends(64, "give --dev or --test")
	start(t, a, `raftlock-sidecar --dev`).ends(1, "running already")
}

func TestTestAgent(t *testing.T) {
	a := startAgent(t)
	agent := start(t, a, "exec raftlock-sidecar --test")
	var hello struct{ Socket string }
	must(t, json.Unmarshal([]byte(agent.line()), &hello))
	holder := start(t, a, "exec raftlock --socket "+hello.Socket+" run x -- sh -c 'echo began; exec sleep 60'")
	holder.line()
	_, _ = fmt.Fprintln(agent.in, `{"do":"lose","lock":"x"}`)
	holder.ends(76, "the command was ")
	_ = agent.in.Close()
	agent.ends(0, "")
}

// The agent polls for the exit, so it must also notice a holder that nobody has reaped.
func TestKilledHoldersLockIsFree(t *testing.T) {
	a := startAgent(t)
	holder := start(t, a, "exec raftlock run --ttl 5m x -- sh -c 'echo began; exec cat'")
	holder.line()
	start(t, a, "raftlock run --try x -- true").ends(75, "held")
	must(t, holder.cmd.Process.Kill())
	start(t, a, "raftlock run x -- true").ends(0, "")
	_ = holder.in.Close() // the command has survived
	holder.ends(-1, "")
}

func TestLockSurvivesARestartOfTheAgent(t *testing.T) {
	a := startAgent(t)
	start(t, a, `export RAFTLOCK_SOCKET=$HOME/other/raftlock.sock
		agent() { raftlock-sidecar --dev --dev-dir ~/other >/dev/null & agent=$!; }
		mkfifo began end; agent; trap 'kill $agent; wait' EXIT
		raftlock run x -- sh -c 'echo >began; read line <end' & holder=$!
		read <began; kill $agent; wait $agent; agent
		until raftlock get x | grep -q 'held by'; do sleep 0.05; done
		echo >end; wait $holder && raftlock run --try x -- true`).ends(0, "")
}
