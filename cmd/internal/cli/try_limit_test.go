//go:build linux

package cli

import (
	"net"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/raftlock/raftlock/cmd/internal/exitcode"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// A try that outlasted another host's minimum time would repeat its job. One limit covers the wait for the
// socket and the wait for an answer.
func TestTimeoutDoesNotLiftTheLimitOfATry(t *testing.T) {
	needs.Slow(t)
	t.Parallel()
	const limit, appears = 5 * time.Second, 4 * time.Second
	_, socket := startAgent(t)
	missing, late := filepath.Join(filepath.Dir(socket), "missing"), filepath.Join(filepath.Dir(socket), "late")
	began := time.Now()
	var tries []*program
	for _, socket := range []string{missing, late} {
		for _, command := range [][]string{{"run", "a", "--", "true"}, {"acquire", "a"}, {"hold", "a", "--pid", strconv.Itoa(os.Getpid())}} {
			tries = append(tries, start(t, socket, append([]string{command[0], "--hold-at-least", "10s", "--timeout", "1h"}, command[1:]...)...))
		}
	}
	time.Sleep(appears)
	silent, err := net.Listen("unix", late)
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	for _, p := range tries {
		p.exits(exitcode.NoAgent)
	}
	if took := time.Since(began); took < limit || took >= appears+limit {
		t.Errorf("the tries took %v, want %v", took, limit)
	}
}
