package raftlock_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/internal/plainowner"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

const programWithoutAClock = `package main

import (
	"context"
	"errors"
	"log"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

func main() {
	ctx := context.Background()
	c, err := raftlock.NewClient()
	if err != nil {
		log.Fatal(err)
	}
	if l, err := c.Acquire(ctx, raftlock.PlainAcquire{Lock: "b", Owner: "me"}); err != nil || !l.Valid() {
		log.Fatal("acquire: ", l, err)
	}
	_, lock := c.Lock(ctx, "a")
	_, session := c.Session(ctx)
	_, join := c.Join(ctx, raftlock.Pass{})
	for _, err := range []error{lock, session, join} {
		if !errors.Is(err, raftlock.ErrClock) {
			log.Fatal("not refused: ", err)
		}
	}
}
`

// The SDK and the CLI are built with the clock file of Windows, and talk to a real agent.
func TestWithoutAHostClock(t *testing.T) {
	needs.Long(t)
	here, err := filepath.Abs(".")
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile("no_clock.go")
	if err != nil {
		t.Fatal(err)
	}
	_, unconstrained, _ := strings.Cut(string(text), "\n")
	dir, bin := t.TempDir(), t.TempDir()
	overlay, _ := json.Marshal(map[string]map[string]string{"Replace": {filepath.Join(here, "read_clock.go"): filepath.Join(dir, "clock")}})
	for name, text := range map[string]string{"clock": unconstrained, "overlay": string(overlay), "main.go": programWithoutAClock} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := devagent.Programs("../..", bin); err != nil {
		t.Fatal(err)
	}
	for name, source := range map[string]string{"raftlock": "../../cmd/raftlock", "program": filepath.Join(dir, "main.go")} {
		in(t, here, "go", "build", "-buildvcs=false", "-ldflags=-w", "-overlay", filepath.Join(dir, "overlay"), "-o", filepath.Join(dir, name), source)
	}
	t.Setenv("RAFTLOCK_SOCKET", devagent.Start(t, bin).Socket)
	in(t, dir, "./program")
	owner := "--owner " + plainowner.Of("r")
	for _, command := range []string{"status", "acquire a --request-id r", "renew a " + owner, "get a", "ls", "release a " + owner} {
		in(t, dir, strings.Fields("./raftlock "+command)...)
	}
}
