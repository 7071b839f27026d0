package cleanup

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlock/raftlock/fsm/command"
	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

var bin string

func TestMain(m *testing.M) {
	needs.SlowPackage(m)
	os.Exit(devagent.Main(m, "../..", &bin))
}

// patience limits waits for what takes a moment, on a busy host.
const patience = time.Minute

// user is who the tests are to an agent that start has started.
var user = fmt.Sprintf("uid:%d@h3", os.Geteuid())

// host is an agent with its operator.
type host struct {
	*devagent.Agent
	t *testing.T
}

func start(t *testing.T) host {
	t.Parallel()
	return host{devagent.Start(t, bin, "--name", "h3"), t}
}

var must = devagent.Must

// cli runs raftlock with the words of line. It has to exit with code, and to print what pattern
// matches. In a pattern, a space stands for any number of spaces.
func (h host) cli(line string, code int, pattern string) string {
	h.t.Helper()
	cmd := h.Command("raftlock", strings.Fields(line)...)
	out, _ := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code || !regexp.MustCompile(strings.ReplaceAll(pattern, " ", " +")).Match(out) {
		h.t.Fatalf("raftlock %s: %v, want status %d and %s:\n%.2000s", line, cmd.ProcessState, code, pattern, out)
	}
	return string(out)
}

// abandon takes n plain locks for a day.
func (h host) abandon(prefix, owner string, n int) {
	var all sync.WaitGroup
	const atOnce = 100
	for first := range atOnce {
		all.Go(func() {
			for i := first; i < n; i += atOnce {
				if _, err := h.Client.Acquire(h.t.Context(), raftlock.PlainAcquire{Lock: fmt.Sprint(prefix, i), Owner: owner, TTL: 24 * time.Hour}); err != nil {
					h.t.Error(err)
					return
				}
			}
		})
	}
	all.Wait()
}

func TestAbandonedLocks(t *testing.T) {
	h := start(t)
	h.abandon("order/", "job-7", 1200) // more than a page
	token := h.cli("acquire cron --owner job-8 --hold-at-least 1h", 0, "")
	h.cli("release cron --token "+token, 0, "")
	session, err := h.Client.Session(t.Context(), raftlock.WithTTL(time.Hour))
	must(t, err)
	defer session.Close(context.Background())
	_, err = session.Lock(t.Context(), "order/live")
	must(t, err)

	h.cli("status", 0, `locks: 1202 in the cluster \(1200 plain, 1 kept\)`)
	h.cli("ls --by-user", 0, user+" 1202 1200 1 cron\n")
	h.cli("ls --by-user --stale", 0, user+" 1202 1200 1 cron\n")
	h.cli("ls --user uid:99@h3", 0, "^NAME.*\n$")
	h.cli("ls --limit 1 --user "+user, 0, "cron job-8 .* h3 .* kept - -\n")
	h.cli("get order/7", 0, "(?s)held by job-7\n.*\nuser: "+user)
	h.cli("get order/7 --json", 0, `"user": "`+user)
	h.cli("admin force-release order/7", 0, "cannot be notified.*--now")

	h.cli("admin force-release --owner job-7 --now", 64, "(?s)and 1190 more.*1200 holds match.*nothing was done")
	h.cli("admin force-release --pattern order/* --dry-run --now --yes", 0, "1201 holds match: 1 with a session, 1200 plain, 0 kept")
	h.cli("admin force-release --pattern order/1? --yes", 0, "^revoked: 10 plain;.*--now\n$")
	h.cli("status", 0, "locks: 1202 ")
	h.cli("admin force-release --plain --now --yes --user "+user, 0, "^freed: 1200 holds\n$")
	h.cli("admin force-release --kept --yes --json --user "+user, 0, `(?s)"lock": "cron".*"kind": "kept"`)
	h.cli("admin force-release --owner job-7 --yes", 76, "no hold matches")
	h.cli("ls", 0, "^NAME.*COMMAND\norder/live .* held .*\n$")
}

func TestOneOwnerOfASharedLock(t *testing.T) {
	h := start(t)
	h.cli("acquire data --shared --owner gone", 0, "")
	h.cli("acquire data --shared --owner busy", 0, "")
	h.cli("get data", 0, "holder: gone, token \\d+, user "+user)
	h.cli("admin force-release --owner gone --now --yes", 0, "freed: 1 hold\n")
	h.cli("ls", 0, "data busy .* shared by 1")
}

func TestWaiterSaysHowLong(t *testing.T) {
	h := start(t)
	h.cli("acquire busy --owner first --ttl 1h", 0, "")
	devagent.Run(t, h.Command("raftlock", "acquire", "busy", "--owner", "second", "--wait", "1h"))
	devagent.Await(t, patience, "the waiter, with its time", func() bool {
		return strings.Contains(h.cli("get busy", 0, ""), "1: second, user "+user+", has waited at least ")
	})
}

func TestLockedOutUser(t *testing.T) {
	needs.Long(t)
	h := start(t)
	h.abandon("order/", "job-7", command.SessionsMax)
	const advice = "raftlock ls --by-user .* raftlock admin force-release --user USER --plain --now"
	h.cli("run other -- true", 75, advice)
	h.cli("acquire other --owner me", 75, advice)
	h.cli("admin force-release --plain --now --yes --user "+user, 0, fmt.Sprintf("freed: %d holds", command.SessionsMax))
	h.cli("run other -- true", 0, "")
}
