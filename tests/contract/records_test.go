package contract

import (
	"cmp"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

// recordsWithin limits the wait for the records of a hold that has ended.
const recordsWithin = 20 * time.Second

// job makes raftlock run a worker that knows only "work return".
const job = `trap 'echo told; exit 3' TERM; echo "warden $PPID"; echo "start $RAFTLOCK_TOKEN"; read line; echo end`

// records is what was written down about the end of a hold. A field is empty if nothing was.
type records struct {
	cause   string // of the line "hold lost"
	audit   string // the event and its reason
	metric  string // the label how of lock_release_total
	history string // the column ENDED
}

// match accepts "A or B" for the metric and the history, where a race can decide.
func (r records) match(want records) bool {
	oneOf := func(got, want string) bool { return slices.Contains(strings.Split(want, " or "), got) }
	return r.cause == want.cause && r.audit == want.audit && oneOf(r.metric, want.metric) && oneOf(r.history, want.history)
}

// An endingTrial is one cell of the table of endings. The worker is alone on its host, and the rival uses the leader.
type endingTrial struct {
	*trial
	client            string
	leader, host      *devagent.Member
	auditLog, metrics string
}

// start returns when the worker works, and the rival waits.
func (t *endingTrial) start(with times) {
	c := devagent.StartCluster(t, devagent.Config{Bin: bin, Voters: 1})
	t.leader, t.auditLog, t.metrics = c.Hosts[0], filepath.Join(c.Dir, "audit.log"), c.Addresses[0]+":17952"
	t.host = c.AddHost(t, "--role", "forwarder", "--audit-log", t.auditLog, "--metrics-addr", t.metrics)
	c.AwaitReady(t)
	var err error
	t.rivalClient, err = raftlock.NewClient(raftlock.WithSocket(t.leader.Socket), raftlock.WithTTL(never), raftlock.WithLogger(slog.New(slog.DiscardHandler)))
	must(t, err)
	t.Cleanup(func() { _ = t.rivalClient.Close() })

	atMost := cmp.Or(with.atMost, never)
	if t.client == "run" {
		t.spawn(t.host.Socket, "--ttl", with.ttl.String(), "--hold-at-most", atMost.String(), lockName, "--", "sh", "-c", job)
	} else {
		t.spawn(t.host.Socket, t.kind.name, lockName, millis(with.ttl), millis(with.grace), millis(atMost))
	}
	t.expectStart()
	go func() {
		if lock, err := t.rivalClient.Lock(t.Context(), lockName); err == nil {
			t.rival.Store(lock)
		}
	}()
	t.await("the rival waits", func() bool { return t.rival.Load() != nil || t.somebodyWaits() })
	t.await("the audit log has the grant", func() bool { return len(t.audited()) > 0 })
}

func (t *endingTrial) cli(args ...string) []byte {
	t.Helper()
	out, err := t.leader.Command("raftlock", args...).Output()
	must(t, err)
	return out
}

// pause stops the worker. The warden of raftlock run has a process group of its own.
func (t *endingTrial) pause() (resume func()) {
	pids := []int{t.worker.PID()}
	if t.client == "run" {
		warden, err := strconv.Atoi(t.expect("warden"))
		must(t, err)
		pids = append(pids, warden)
	}
	signal := func(s syscall.Signal) {
		for _, pid := range pids {
			_ = syscall.Kill(pid, s) // raftlock run may have killed its late warden
		}
	}
	signal(syscall.SIGSTOP)
	return func() { signal(syscall.SIGCONT) }
}

// freeze returns when an agent has stopped. On a busy host, it can answer a request after the signal was sent.
func (t *endingTrial) freeze(agent *devagent.Member) {
	agent.Pause()
	t.await("the agent has stopped", func() bool {
		stat, err := os.ReadFile("/proc/" + strconv.Itoa(agent.PID()) + "/stat")
		must(t, err)
		return strings.Contains(string(stat), ") T ")
	})
}

func (t *endingTrial) takeAway() { t.cli("admin", "force-release", "--now", "--yes", lockName) }

// expectRecords waits for these records, and watches for a moment that no more come.
func (t *endingTrial) expectRecords(told string, want records) {
	t.Helper()
	history := t.history()
	read := func() records {
		ends := slices.DeleteFunc(t.audited(), func(event string) bool { return event == "took" })
		return records{t.loggedCauses(), strings.Join(ends, ", "), t.counted(), history}
	}
	for end := time.Now().Add(recordsWithin); time.Now().Before(end) && (t.told() != told || !read().match(want)); {
		time.Sleep(250 * time.Millisecond)
	}
	time.Sleep(moment)
	got := read()
	t.Logf("%s: told %q, records %q", t.Name(), t.told(), got)
	if t.told() != told || !got.match(want) {
		t.Errorf("want told %q, records %q", told, want)
	}
}

// told returns the client's most specific warning, or how raftlock run has ended.
func (t *endingTrial) told() string {
	if t.client == "run" {
		select {
		case <-t.worker.Done():
			words := strings.Fields(t.cmd.ProcessState.String()) // "exit status 76" or "signal: killed"
			return words[len(words)-1]
		default:
			return "running"
		}
	}
	for _, phrase := range []string{graceEnded, maximumTime, revoked, lost} {
		if len(t.warnings(phrase)) > 0 {
			return phrase
		}
	}
	return ""
}

var (
	lostLine     = regexp.MustCompile(`msg="hold lost".* cause=(\w+)`)
	releaseCount = regexp.MustCompile(`(?m)^lock_release_total\{.*how="(\w+)".*\} (\d+)$`)
)

func (t *endingTrial) loggedCauses() string {
	var causes []string
	for _, m := range lostLine.FindAllStringSubmatch(t.host.Log(), -1) {
		causes = append(causes, m[1])
	}
	return strings.Join(causes, ", ")
}

func (t *endingTrial) audited() (events []string) {
	text, err := os.ReadFile(t.auditLog)
	must(t, err)
	for line := range strings.Lines(string(text)) {
		var e struct{ Event, Reason, Lock string }
		if json.Unmarshal([]byte(line), &e) == nil && e.Lock == lockName {
			events = append(events, strings.TrimSpace(e.Event+" "+e.Reason))
		}
	}
	return events
}

func (t *endingTrial) counted() string {
	response, err := http.Get("http://" + t.metrics + "/metrics")
	must(t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	must(t, err)
	var hows []string
	for _, m := range releaseCount.FindAllStringSubmatch(string(text), -1) {
		n, err := strconv.Atoi(m[2])
		must(t, err)
		hows = append(hows, slices.Repeat(m[1:2], n)...)
	}
	return strings.Join(hows, ", ")
}

func (t *endingTrial) history() string {
	var history struct {
		Holds []struct {
			Token uint64
			Ended string
		}
	}
	must(t, json.Unmarshal(t.cli("history", "--json", lockName), &history))
	for _, h := range history.Holds {
		if h.Token == t.token {
			return h.Ended
		}
	}
	return ""
}
