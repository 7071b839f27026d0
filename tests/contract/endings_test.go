package contract

import (
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// An ending is a row of the table of endings: one way in which a hold ends.
type ending struct {
	name    string
	always  bool     // it runs without RAFTLOCK_ENDINGS=all
	clients []string // nil for all columns but ShedLock
	times   times
	story   func(*endingTrial)

	told, exit string // the client's warning, and how raftlock run ends
	records    records
	except     map[string]records // by client
}

var (
	asReleased = records{audit: "released", metric: "released", history: "RELEASED"}
	asExited   = records{cause: "process_exited", audit: "lost EXITED", metric: "session_ended", history: "SESSION_ENDED"}
	asRevoked  = records{cause: "revoked", audit: "lost REVOKED", metric: "revoked", history: "REVOKED"}
	// When the work has returned, its release and the end of the closed session race.
	asClosed = records{audit: "released", metric: "released or session_ended", history: "RELEASED or SESSION_ENDED"}

	libraries  = []string{"Go", "Python", "Node", "Java"}
	columns    = append(slices.Clone(libraries), "run")
	shortLease = times{ttl: short, grace: never}
	shortHold  = times{ttl: never, grace: never, atMost: short}
	shortGrace = times{ttl: never, grace: time.Millisecond}
)

// lostOrExpired is a race between the agent's release and the leader's deadline.
const lostOrExpired = "LOST or EXPIRED"

func asLost(cause, history string) records {
	return records{cause: cause, audit: "lost EXPIRED", metric: "lost", history: history}
}

var endings = []ending{
	{
		name: "release", always: true, clients: append(slices.Clone(columns), "ShedLock"), times: calm,
		story: func(t *endingTrial) { t.finishWork() },
		exit:  "0", records: asReleased,
	},
	{
		name: "resignation", clients: []string{"Go", "Python"}, times: shortGrace,
		story: func(t *endingTrial) {
			t.send("resign")
			t.expectWarning(graceEnded)
			t.finishWork()
		},
		told: graceEnded, records: asReleased,
	},
	{
		name: "forwarded-signal", clients: []string{"run"}, times: calm,
		story: func(t *endingTrial) { must(t, t.cmd.Process.Signal(syscall.SIGTERM)) },
		exit:  "3", records: asReleased,
	},
	{
		name: "close", always: true, clients: libraries, times: shortGrace,
		story: func(t *endingTrial) {
			t.send("close")
			t.expectWarning(graceEnded)
			t.finishWork()
		},
		told: graceEnded, records: asClosed,
	},
	{
		name: "kill", always: true, times: calm,
		story: func(t *endingTrial) { must(t, t.cmd.Process.Kill()) },
		exit:  "killed", records: asExited,
	},
	{
		name: "kill-group", always: true, clients: []string{"run"}, times: calm,
		story: func(t *endingTrial) { t.worker.Signal(syscall.SIGKILL) },
		exit:  "killed", records: asExited,
	},
	{
		name: "pause", times: shortLease,
		story: func(t *endingTrial) {
			defer t.pause()()
			t.expectFree()
		},
		told: lost, exit: "76", records: asLost("process_silent", lostOrExpired),
	},
	{
		// Go and Python have the agent's own deadline, so they are surely first only in the next row.
		name: "outage-client-first", always: true, times: shortLease,
		story: func(t *endingTrial) {
			t.freeze(t.leader)
			t.expectTold()
			t.leader.Resume()
		},
		told: lost, exit: "76", records: asLost("no_leader", lostOrExpired),
	},
	{
		name: "agent-paused", times: shortLease,
		story: func(t *endingTrial) {
			t.freeze(t.host)
			t.expectTold()
			t.host.Resume()
		},
		told: lost, exit: "76", records: asLost("agent_paused", lostOrExpired),
	},
	{
		name: "outage-agent-first", times: shortLease,
		story: func(t *endingTrial) {
			t.leader.Kill()
			defer t.pause()()
			t.await("the agent logs the loss", func() bool { return t.loggedCauses() != "" })
			t.leader.Restart(t)
		},
		told: lost, exit: "76", records: asLost("no_leader", lostOrExpired),
	},
	{
		name: "release-in-outage", clients: libraries, times: calm,
		story: func(t *endingTrial) {
			t.leader.Kill()
			t.finishWork()
			t.leader.Restart(t)
		},
		records: asReleased,
	},
	{
		name: "maximum-time", always: true, clients: append(slices.Clone(columns), "ShedLock"), times: shortHold,
		story: func(*endingTrial) {},
		told:  maximumTime, exit: "76", records: asLost("maximum_time", "LOST"),
	},
	{
		name: "revocation", always: true, times: calm,
		story: func(t *endingTrial) {
			t.cli("admin", "force-release", lockName)
			t.expectTold()
			if t.client != "run" {
				t.finishWork()
			}
		},
		told: revoked, exit: "76", records: records{audit: "released", metric: "released", history: "REVOKED"},
	},
	{
		name: "revocation-ignored", clients: libraries, times: shortLease,
		story: func(t *endingTrial) { t.cli("admin", "force-release", lockName) },
		told:  revoked, records: asRevoked,
	},
	{
		name: "revocation-now", times: calm,
		story: (*endingTrial).takeAway,
		told:  revoked, exit: "76", records: asRevoked,
	},
	{
		name: "restart", times: calm,
		story: func(t *endingTrial) {
			t.host.Stop(syscall.SIGTERM)
			t.host.Restart(t)
			t.expectHeld("told")
			t.finishWork()
		},
		exit: "0", records: asReleased,
	},
	{
		// raftlock run waits only 5 s for its agent, which a busy host cannot promise.
		name: "restart-release-unanswered", always: true, clients: libraries, times: calm,
		story: func(t *endingTrial) {
			t.freeze(t.leader)
			t.finishWork()
			time.Sleep(moment) // the release reaches the leader's socket
			t.freeze(t.host)
			t.leader.Resume()
			time.Sleep(moment)
			t.host.Kill()
			must(t, os.Truncate(t.auditLog, 0)) // whether the first run has written the release differs by protocol
			t.host.Restart(t)
		},
		records: asReleased,
	},
	{
		name: "restart-close", clients: []string{"Go", "Python"}, times: shortGrace,
		story: func(t *endingTrial) {
			t.host.Kill()
			t.send("close")
			t.expectWarning(graceEnded)
			t.finishWork()
			t.host.Restart(t)
		},
		told: graceEnded, records: asClosed,
	},
	{
		name: "restart-revocation-now", times: calm,
		story: func(t *endingTrial) {
			t.host.Kill()
			t.takeAway()
			t.host.Restart(t)
		},
		// The cluster does not remember why a hold is gone.
		told: lost, exit: "76", records: records{cause: "unknown", audit: "lost UNKNOWN", metric: "lost", history: "REVOKED"},
	},
	{
		name: "restart-maximum-time", clients: libraries, times: shortHold,
		story: func(t *endingTrial) {
			t.host.Kill()
			t.expectTold()
			t.host.Restart(t)
		},
		told: maximumTime, records: asLost("maximum_time", "LOST"),
		// A known gap: an unlock cannot say "lost" before the welcome, and does not wait for it.
		except: map[string]records{"Node": asReleased, "Java": asReleased},
	},
	{
		name: "restart-after-expiry", times: shortLease,
		story: func(t *endingTrial) {
			t.host.Kill()
			t.expectFree()
			t.host.Restart(t)
		},
		told: lost, exit: "76", records: records{history: "EXPIRED"},
	},
}

func TestGoEndings(t *testing.T) {
	needs.Also(t, "clients")
	checkEndings(t, "Go", goProgram(t, "worker"), kind{name: "Run"})
}

func TestPythonEndings(t *testing.T) {
	needs.Only(t, "clients")
	checkEndings(t, "Python", pythonProgram(t, "testdata/worker.py"), kind{name: "run"})
}

func TestNodeEndings(t *testing.T) {
	needs.Only(t, "clients")
	needs.Long(t)
	devagent.NeedsDriver(t, root, "node")
	checkEndings(t, "Node", program{args: []string{"node", "testdata/worker.mjs"}}, kind{name: "lead"})
}

func TestJavaEndings(t *testing.T) {
	needs.Only(t, "clients")
	checkEndings(t, "Java", javaProgram(t, "Worker"), kind{name: "lead"})
}

func TestShedLockEndings(t *testing.T) {
	needs.Only(t, "clients")
	checkEndings(t, "ShedLock", javaProgram(t, "Worker"), kind{name: "ShedLock"})
}

func TestRunEndings(t *testing.T) {
	needs.Only(t, "clients")
	needs.Long(t)
	checkEndings(t, "run", program{args: []string{filepath.Join(bin, "raftlock"), "run"}}, kind{})
}

// checkEndings runs one column of the table.
func checkEndings(t *testing.T, client string, p program, k kind) {
	tests := map[string]func(*testing.T){}
	for _, e := range endings {
		if e.clients == nil {
			e.clients = columns
		}
		if !slices.Contains(e.clients, client) || (!e.always && os.Getenv("RAFTLOCK_ENDINGS") != "all") {
			continue
		}
		if r, ok := e.except[client]; ok {
			e.records = r
		}
		if client == "run" {
			e.told = e.exit
		}
		tests[e.name] = func(t *testing.T) {
			x := &endingTrial{trial: &trial{T: t, program: p, kind: k}, client: client}
			x.start(e.times)
			e.story(x)
			x.expectFree()
			x.expectRecords(e.told, e.records)
		}
	}
	runAll(t, p, tests)
}
