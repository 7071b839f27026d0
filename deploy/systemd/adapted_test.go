package systemd

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// The units of cron.md and leader.md with other numbers than the manual's. The test waits for minutes,
// so "make release-check STEPS=packages" runs it.
func TestAdaptedUnits(t *testing.T) {
	needs.Only(t, "packages")
	if !needs.Root(t, "no systemd runs the manual's units") {
		return
	}
	needs.Programs(t, needs.Systemd...)
	for name, check := range map[string]func(*host){
		"a late host neither repeats nor blocks a run": (*host).lateHost,
		"a new schedule starts no run":                 (*host).newSchedule,
		"a new schedule lets a job go on":              (*host).newScheduleDuringAJob,
		"the end of a pause starts no run":             (*host).pausedTimer,
		"a restart does not cut the job short":         (*host).restartedJob,
		"a service outlasts quick failures":            (*host).quickFailures,
	} {
		t.Run(name, func(t *testing.T) {
			h := boot(t)
			h.await(``, "raftlock", "status", "--want", "serving")
			check(h)
		})
	}
}

// adapt installs a unit of a page under a name, with pairs of old and new text replaced.
func (h *host) adapt(page, unit, name string, pairs ...string) {
	h.t.Helper()
	h.write("/run/units/"+name, strings.NewReplacer(pairs...).Replace(blockWith(h.t, page, "# /etc/systemd/system/"+unit)))
	h.must("systemctl", "daemon-reload")
}

func calendar(at time.Time) string { return at.UTC().Format("15:04:05 UTC") }

// schedule starts a timer whose job appends its name to /run/runs. All such jobs share one lock.
func (h *host) schedule(name, minimum, onCalendar string) {
	h.t.Helper()
	h.adapt("cron.md", "report.service", name+".service", "10m", minimum, "/usr/local/bin/report", "sh -c 'echo "+name+" >>/run/runs'")
	h.enableTimer(name, onCalendar)
}

// An enabled timer remembers its times, and one that was only started does not. So this uses the page's command.
func (h *host) enableTimer(name, onCalendar string) {
	h.t.Helper()
	h.adapt("cron.md", "report.timer", name+".timer", "03:00 UTC", onCalendar)
	h.must(shell(strings.ReplaceAll(commandWith(h.t, "cron.md", "enable --now report.timer"), "report", name))...)
}

func (h *host) wantRuns(want ...string) {
	h.t.Helper()
	if got := h.must("cat", "/run/runs"); got != strings.Join(want, "\n") {
		h.t.Errorf("the runs are %q, want %q", got, want)
	}
}

// Two timers stand for two hosts. One is always 15 s late, and the other misses the first run.
func (h *host) lateHost() {
	page, err := os.ReadFile("../../docs/schedulers.md")
	rule := regexp.MustCompile("`(\\w+)` for a job that runs every minute").FindSubmatch(page)
	if rule == nil {
		h.t.Fatalf("schedulers.md gives no minimum time for a job that runs every minute: %v", err)
	}
	tick := time.Now()
	h.schedule("late", string(rule[1]), tick.Add(15*time.Second).Format("*:*:05 UTC"))
	h.await(`late`, "cat", "/run/runs")
	h.schedule("punctual", string(rule[1]), tick.Format("*:*:05 UTC"))
	time.Sleep(time.Until(tick.Add(85 * time.Second)))
	h.wantRuns("late", "punctual")
}

// The new time lies between the last run and the change.
func (h *host) newSchedule() {
	h.schedule("report", "1s", calendar(time.Now().Add(15*time.Second)))
	h.await(`report`, "cat", "/run/runs")
	steps := h.stepsFor(time.Now().Add(2 * time.Second))
	time.Sleep(5 * time.Second)
	h.must(shell(steps)...)
	time.Sleep(5 * time.Second) // a wrong run would start within a second
	h.expect("report.timer", "ActiveState=active")
	h.must("systemctl", "is-enabled", "report.timer")
	h.wantRuns("report")
}

// A run is due during the pause, which is the first and the last of the steps for a new schedule.
func (h *host) pausedTimer() {
	h.schedule("report", "1s", calendar(time.Now().Add(15*time.Second)))
	h.await(`report`, "cat", "/run/runs")
	due := time.Now().Add(10 * time.Second)
	steps := h.stepsFor(due)
	h.must(shell(steps)...)
	lines := strings.Split(strings.TrimSpace(steps), "\n")
	h.must(shell(lines[0])...)
	time.Sleep(time.Until(due.Add(2 * time.Second)))
	h.must(shell(lines[len(lines)-1])...)
	time.Sleep(5 * time.Second) // a wrong run would start within a second
	h.expect("report.timer", "ActiveState=active")
	h.must("systemctl", "is-enabled", "report.timer")
	h.wantRuns("report")
}

// The job runs during the change, and goes on. The next run is at the new time.
func (h *host) newScheduleDuringAJob() {
	h.adapt("cron.md", "report.service", "report.service", "10m", "1s",
		"/usr/local/bin/report", "sh -c 'echo began >>/run/runs; sleep 8; echo ended >>/run/runs'")
	h.enableTimer("report", calendar(time.Now().Add(15*time.Second)))
	h.await(`began`, "cat", "/run/runs")
	next := time.Now().Add(20 * time.Second)
	h.must(shell(h.stepsFor(next))...)
	time.Sleep(time.Until(next.Add(-3 * time.Second)))
	h.wantRuns("began", "ended")
	h.await(`ended\nbegan`, "cat", "/run/runs")
}

// stepsFor returns the page's steps that move the job to a new time.
func (h *host) stepsFor(at time.Time) string {
	return strings.ReplaceAll(blockWith(h.t, "cron.md", "daemon-reload"), "04:10 UTC", calendar(at))
}

// A restart would stop the job, skip it, and report success. The page's way to stop it reports a failure.
func (h *host) restartedJob() {
	h.adapt("cron.md", "report.service", "report.service", "/usr/local/bin/report", "sh -c 'echo began >>/run/runs; sleep 600'")
	h.must("systemctl", "start", "--no-block", "report")
	h.await(`began`, "cat", "/run/runs")
	if _, err := h.run("systemctl", "restart", "report"); err == nil {
		h.t.Error("systemd restarts the job")
	}
	h.expect("report", "ActiveState=activating")
	h.must("systemctl", "kill", "report")
	h.await(`=failed`, "systemctl", "show", "--property=ActiveState", "report")
	h.wantRuns("began")
}

// By default, systemd gives up after five starts in 10 s.
func (h *host) quickFailures() {
	h.adapt("leader.md", "planner.service", "planner.service", "RestartSec=5", "RestartSec=500ms", "User=planner", "User=nobody", "/usr/local/bin/planner", "false")
	h.must(shell(commandWith(h.t, "leader.md", "enable --now planner"))...)
	h.await(`=\d\d`, "systemctl", "show", "--property=NRestarts", "planner")
}
