package cli

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// completed returns what a shell would offer. The last argument is the word that is being
// typed. It has more time than a person would wait.
func completed(args ...string) string {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	var out bytes.Buffer
	execute(ctx, append([]string{"__complete"}, args...), &out, io.Discard)
	return out.String()
}

func TestCompletionOffersLocks(t *testing.T) {
	a, socket := startAgent(t)
	for _, name := range []string{"backup/db1", "backup/db2", "other"} {
		a.OtherTakes(name)
	}
	for _, verb := range []string{"get", "ls", "run", "acquire", "renew", "release", "admin force-release"} {
		words := append(strings.Fields(verb), "--socket", socket)
		if out := completed(append(words, "backup/")...); out != "backup/db1\nbackup/db2\n:4\n" {
			t.Errorf("%s completes %q", verb, out)
		}
		if out := completed(append(words, "other", "")...); strings.Contains(out, "other") {
			t.Errorf("%s completes a second name %q", verb, out)
		}
	}
}

func TestCompletionOmitsNamesThatAShellInterprets(t *testing.T) {
	needs.Slow(t)
	a, socket := startAgent(t)
	for _, c := range " !\"#$&'()*;<>?[\\]^`{|}~\u00a0\u202e\u2019" {
		a.OtherTakes("a" + string(c) + "b")
	}
	for _, name := range []string{"--now", "=ls", "%self", "größe:1", "हिन्दी/٤٢"} {
		a.OtherTakes(name)
	}
	for i := range completionsMax { // they must not crowd out the others
		a.OtherTakes(fmt.Sprintf("$(echo %d)", i))
	}
	for _, verb := range []string{
		"get", "ls", "top", "watch", "run", "hold --pid 1", "ask",
		"acquire --owner a", "renew --owner a", "release --owner a", "admin force-release", "admin may ci take",
	} {
		if out := completed(append(strings.Fields(verb), "--socket", socket, "")...); out != "größe:1\nहिन्दी/٤٢\n:4\n" {
			t.Errorf("%s completes %q", verb, out)
		}
	}
}

func TestCompletionIsBounded(t *testing.T) {
	a, socket := startAgent(t)
	for i := range completionsMax + 5 {
		a.OtherTakes(fmt.Sprintf("n%04d", i))
	}
	if out := completed("get", "--socket", socket, ""); strings.Count(out, "n0") != completionsMax {
		t.Errorf("%d names", strings.Count(out, "n0"))
	}
}

// If there is no agent, a person who presses Tab must not see an error or wait for long.
func TestCompletionWithoutAnAgentIsSilent(t *testing.T) {
	mute := t.TempDir() + "/m"
	lis, err := net.Listen("unix", mute)
	if err != nil {
		t.Fatal(err)
	}
	defer lis.Close()
	for _, socket := range []string{mute + "x", mute} {
		code, out, errs := typed("__complete", "get", "--socket", socket, "")
		if code != 0 || out != ":4\n" || strings.Contains(errs, "agent") {
			t.Errorf("%d, %q, %q", code, out, errs)
		}
	}
	if completionTimeout > time.Second {
		t.Error("a person waits for it")
	}
}

func TestCompletionOfFlags(t *testing.T) {
	for _, c := range []struct {
		args string
		want string
	}{
		{"demo --voters", "1\n3\n5\n:4\n"},
		{"demo --dir", ":16\n"},
		{"get --socket", ":0\n"},
		{"get --timeout", ":4\n"},
		{"admin force-release --token", ":4\n"},
		{"admin force-release --admin-socket", ":0\n"},
		{"acquire --owner", ":4\n"},
		{"bench --prefix", ":4\n"},
	} {
		if out := completed(append(strings.Fields(c.args), "")...); out != c.want {
			t.Errorf("%s completes %q, want %q", c.args, out, c.want)
		}
	}
	for _, shell := range []string{"bash", "zsh", "fish", "powershell"} {
		if code, out, errs := typed("completion", shell); code != 0 || !strings.Contains(out, "raftlock") {
			t.Errorf("%s: %d, %q", shell, code, errs)
		}
	}
	if code, _, errs := typed("completion", "tcsh"); code != 64 || !strings.Contains(errs, "tcsh") {
		t.Errorf("an unknown shell: %d, %q", code, errs)
	}
}
