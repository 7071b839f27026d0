package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

const (
	root = "../.."
	// pageClient is the directory of the client of docs/protocol.md.
	pageClient = root + "/examples/protocol"
	// asGoDriver is the argument that makes this test binary a driver for the Go SDK.
	asGoDriver = "go-driver"
)

// bin is the directory with the agent.
var bin string

func TestMain(m *testing.M) {
	if os.Args[len(os.Args)-1] == asGoDriver {
		driveGoSDK()
		return
	}
	needs.SlowPackage(m)
	os.Exit(devagent.Main(m, root, &bin))
}

// driveGoSDK has the commands that the contention test, the benchmarks and the scenarios of busy.go need.
func driveGoSDK() {
	var session *raftlock.Session
	locks := map[string]*raftlock.Lock{}
	ctx := context.Background()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var err error
		answer := "ok"
		switch words := strings.Fields(lines.Text()); words[0] {
		case "open":
			session, err = raftlock.NewSession(ctx, raftlock.WithSocket(words[1]), raftlock.WithGrace(0), raftlock.WithTTL(milliseconds(words[2])))
		case "lock":
			waiting, cancel := context.WithTimeout(ctx, milliseconds(words[2]))
			if locks[words[1]], err = session.Lock(waiting, words[1]); err == nil {
				var token uint64
				token, err = locks[words[1]].Token()
				answer = fmt.Sprint("held ", token)
			}
			cancel()
		case "pairs":
			for n, _ := strconv.Atoi(words[2]); n > 0 && err == nil; n-- {
				waiting, cancel := context.WithTimeout(ctx, patience)
				var lock *raftlock.Lock
				if lock, err = session.Lock(waiting, words[1]); err == nil {
					err = lock.Unlock(ctx)
				}
				cancel()
			}
		case "check":
			if answer = "lost"; locks[words[1]].Valid() {
				answer = "valid"
			}
		case "unlock":
			err = locks[words[1]].Unlock(ctx)
		case "close":
			err = session.Close(ctx)
		case "knows":
			if answer = "no"; words[1] == "busy" {
				answer = "yes"
			}
		case "busy": // Go has no pool that blocked work can fill
			answer = "busy"
		}
		if err != nil {
			answer = fmt.Sprintf("failed %q", err)
		}
		fmt.Println(answer)
	}
}

func milliseconds(word string) time.Duration {
	n, _ := strconv.Atoi(word)
	return time.Duration(n) * time.Millisecond
}

// driverOf returns the command of a client's driver, or leaves the test out.
func driverOf(t testing.TB, client string) []string {
	switch client {
	case "go":
		return []string{os.Args[0], asGoDriver}
	case "python":
		python, env := devagent.Python(t, root)
		return append(append([]string{"env"}, env...), python, "testdata/sdk_driver.py")
	case "asyncio":
		return append(driverOf(t, "python"), client)
	case "page":
		return pageDriver(t, pageClient)
	}
	built := filepath.Join(root, ".bin", "drivers", client)
	if needs.Missing(built) != "" {
		needs.LeaveOut(t, fmt.Sprintf("%s (make %[1]s-driver)", client))
	}
	return []string{built}
}

// pageDriver returns the command of the driver for the client.py in dir.
func pageDriver(t testing.TB, dir string) []string {
	python, _ := devagent.Python(t, root)
	return []string{"env", "PYTHONPATH=" + dir, python, "-B", "testdata/page_driver.py"}
}

func newCluster(t testing.TB) *cluster { return newClusterOf(t, bin, false) }

func newClusterOf(t testing.TB, bin string, withTenant bool) *cluster {
	config := clusterConfig(bin)
	if !withTenant {
		return &cluster{Cluster: devagent.StartCluster(t, config)}
	}
	config.Tenants = devagent.Shop()
	c := devagent.StartCluster(t, config)
	return &cluster{Cluster: c, tenant: c.AddSidecar(t, "shop", "pod")}
}

// ask sends a command, and returns the rest of an answer that begins with want.
func (d *driver) ask(ctx context.Context, want string, command ...any) (string, error) {
	d.send(command...)
	line, err := d.answer(ctx)
	if err != nil {
		return "", fmt.Errorf("%v: %w\n%s", command, err, tail(d.log))
	}
	word, rest, _ := strings.Cut(line, " ")
	if word != want {
		return "", fmt.Errorf("%v: the driver answered %q", command, line)
	}
	return rest, nil
}
