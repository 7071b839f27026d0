package systemd

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

var (
	// unitBlock matches a unit in the manual, with its name and its text.
	unitBlock = regexp.MustCompile("(?s)```ini\n# /etc/systemd/system/(\\S+)\n(.*?)```")
	// extrasTable matches the table of optional settings, and extraSetting one of them.
	extrasTable  = regexp.MustCompile(`(?s)\| if the program \|.*?\n\n`)
	extraSetting = regexp.MustCompile(`\w+=\w+`)
)

// unitsOfTheManual returns a directory with the manual's units, and two variants of planner.service,
// each with a lock of its own name. "extras" has all optional settings, and "unordered" lacks After=.
func unitsOfTheManual(t *testing.T) (dir string) {
	t.Helper()
	var manual string
	for _, page := range []string{"leader.md", "cron.md"} {
		text, err := os.ReadFile("../../docs/" + page)
		must(t, err)
		manual += string(text)
	}
	files := map[string]string{}
	for _, block := range unitBlock.FindAllStringSubmatch(manual, -1) {
		files[block[1]] = block[2]
	}
	extras := extraSetting.FindAllString(extrasTable.FindString(manual), -1)
	if len(files) != 3 || len(extras) == 0 {
		t.Fatalf("the manual has %d units, and the optional settings %q", len(files), extras)
	}
	files["extras.service"] = strings.NewReplacer(
		"run planner", "run --single-child extras",
		"[Service]", "[Service]\n"+strings.Join(extras, "\n"),
	).Replace(files["planner.service"])
	files["unordered.service"] = strings.NewReplacer(
		"run planner", "run unordered",
		"After=raftlock.service", "",
		"[Service]", "[Service]\nEnvironment=CLEANUP=17", // 4 s longer than planner.service delays the agent's stop
	).Replace(files["planner.service"])
	dir = t.TempDir()
	for name, text := range files {
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
	return dir
}

// bootVoter boots one of three voters; see testdata/voter.sh.
func bootVoter(t *testing.T, number int, env ...string) *host {
	t.Helper()
	h := boot(t, append(env, "HOST_SETUP=/mnt/tree/deploy/systemd/testdata/voter.sh", "HOST_NUMBER="+strconv.Itoa(number))...)
	t.Cleanup(func() {
		if t.Failed() {
			journal, _ := h.run("journalctl", "--lines=60", "--no-pager")
			t.Logf("the journal of host %d:\n%s", number, journal)
		}
	})
	return h
}

// await repeats a command until it succeeds, and its output matches a pattern.
func (h *host) await(pattern string, args ...string) (out string) {
	h.t.Helper()
	h.until(fmt.Sprintf("%s prints %q", args, pattern), func() (err error) {
		if out, err = h.run(args...); err == nil && !regexp.MustCompile(pattern).MatchString(out) {
			err = errors.New(out)
		}
		if err != nil {
			time.Sleep(200 * time.Millisecond) // these waits are long, and each try starts processes
		}
		return err
	})
	return out
}

// timeOf waits for an event of testdata/planner.sh, which must have happened only once.
func (h *host) timeOf(event string) time.Time {
	h.t.Helper()
	nanos, err := strconv.ParseInt(h.await(`\d`, "cat", "/run/jobs/"+event), 10, 64)
	if err != nil {
		h.t.Fatalf("%s: %v", event, err)
	}
	return time.Unix(0, nanos)
}

// expect checks properties of a unit, each given as name=value.
func (h *host) expect(unit string, properties ...string) {
	h.t.Helper()
	for _, want := range properties {
		name, _, _ := strings.Cut(want, "=")
		if got := h.must("systemctl", "show", "--property="+name, unit); got != want {
			h.t.Errorf("%s has %s, want %s", unit, got, want)
		}
	}
}

// voters are three hosts, named after their part in planner.service.
type voters struct {
	t                      *testing.T
	leader, standby, other *host
}

// The units of leader.md and cron.md, on three hosts. The test takes over a minute, and mostly waits.
func TestUnitsOfTheManual(t *testing.T) {
	needs.Long(t)
	if !needs.Root(t, "no systemd runs the manual's units") {
		return
	}
	needs.Programs(t, needs.Systemd...)
	needs.Programs(t, "journalctl", "systemd-run", "systemd-id128")
	v := bootVoters(t)
	v.timerRunsTheJobOnce()

	v.other.hold(t, "extras")
	for _, h := range []*host{v.standby, v.other} {
		h.must("systemctl", "start", "extras")
	}
	v.upgradeKeepsTheLeader()
	v.hungAgentKeepsTheLeader()
	v.extrasWorkOnAStandby()
	v.powerOffMovesTheLocks()
	v.standby.await(`"event":"took","lock":"planner".*"command":"planner"`, "cat", "/var/log/raftlock/audit.log")
	v.watchdogWatchesTheProgram()
	v.unreadableKeyIsReported()
}

// bootVoters returns when the leader leads, and the standby has finished booting while it waits.
func bootVoters(t *testing.T) voters {
	dir := "HOST_UNITS=" + unitsOfTheManual(t)
	v := voters{t: t, leader: bootVoter(t, 1, dir)}
	network := "HOST_NETWORK=" + strconv.Itoa(v.leader.pid)
	v.other = bootVoter(t, 2, dir, network)
	v.leader.must(shell(commandWith(t, "leader.md", "enable --now planner"))...)
	v.leader.timeOf("planner.started")
	v.standby = bootVoter(t, 3, dir, network)
	v.standby.await(`waiters: +1`, "raftlock", "get", "planner")
	v.standby.await(`^running$`, "systemctl", "is-system-running")
	v.leader.must("raftlock", "admin", "voters", "3")
	v.leader.await(`(?s)(\bvoter\b.*){3}`, "raftlock", "members")
	return v
}

func (v voters) timerRunsTheJobOnce() {
	all := []*host{v.leader, v.standby, v.other}
	often := strings.ReplaceAll(blockWith(v.t, "cron.md", "daemon-reload"), "04:10 UTC", `*:*:0\/3`) // every 3 s
	for _, h := range all {
		h.must(shell(commandWith(v.t, "cron.md", "enable --now report.timer"))...)
		h.await(`03:00:00 UTC`, "systemctl", "show", "--property=TimersCalendar", "report.timer")
		h.must(shell(often)...)
	}
	var reports string
	for _, h := range all {
		h.await(`=[1-9]`, "systemctl", "show", "--property=ExecMainExitTimestampMonotonic", "report")
		h.must("systemctl", "stop", "report.timer")
		h.expect("report", "Result=success")
		reports += h.must("sh", "-c", "touch /run/jobs/report; cat /run/jobs/report")
	}
	if reports != "done" {
		v.t.Errorf("the job must run once, and wrote %q", reports)
	}
}

// keepsTheLeader checks that the leader's program runs on while restart replaces its agent.
func (v voters) keepsTheLeader(restart func()) {
	v.t.Helper()
	h := v.leader
	h.await(`healthy: +yes`, "raftlock", "status")
	agent, runner := h.show("MainPID"), h.must("systemctl", "show", "--property=MainPID", "planner")
	restart()
	h.await(`, 1 session$`, "systemctl", "show", "--property=StatusText", "raftlock")
	if h.show("MainPID") == agent {
		v.t.Error("the agent was not restarted")
	}
	h.expect("planner", runner, "ActiveState=active")
}

// An upgrade replaces the files, and runs the package's scripts. The arguments are rpm's.
func (v voters) upgradeKeepsTheLeader() {
	v.keepsTheLeader(func() {
		v.leader.must("sh", "-ec", "cd /mnt/tree/deploy; sh release/preremove.sh 1; BIN=/mnt/bin ./install.sh; sh release/postinstall.sh 2")
	})
	if log := v.leader.must("journalctl", "--unit=raftlock"); strings.Contains(log, "waiting for holders") {
		v.t.Error("a restart waited for the holders")
	}
}

func (v voters) hungAgentKeepsTheLeader() {
	h := v.leader
	v.keepsTheLeader(func() {
		began := time.Now()
		h.must("systemctl", "kill", "--signal=STOP", "raftlock")
		h.await(`(?s)NRestarts=1.*ActiveState=active`, "systemctl", "show", "--property=NRestarts,ActiveState", "raftlock")
		v.t.Logf("the hung agent was replaced after %v", time.Since(began).Round(time.Millisecond))
		time.Sleep(time.Until(began.Add(30 * time.Second))) // the lease from before the hang ends
	})
}

// By now, these standbys have waited for several intervals of their watchdog.
func (v voters) extrasWorkOnAStandby() {
	v.standby.expect("extras", "ActiveState=active", "NRestarts=0")
	v.standby.must("systemctl", "stop", "extras")
	v.standby.expect("extras", "Result=success")
	v.other.must("raftlock", "admin", "force-release", "extras")
}

// The program of extras.service never reports, so the watchdog must fire once it has the lock.
func (v voters) watchdogWatchesTheProgram() {
	v.other.await(`\d\n\d`, "cat", "/run/jobs/extras.started")
}

func (v voters) powerOffMovesTheLocks() {
	v.leader.must("systemctl", "start", "unordered")
	v.leader.timeOf("unordered.started")
	v.standby.must("systemctl", "start", "unordered")
	v.standby.await(`waiters: +1`, "raftlock", "get", "unordered")
	v.leader.await(``, "raftlock", "admin", "transfer-leader", "host1") // the harder case: its agent leads too
	v.leader.must("systemctl", "start", "--job-mode=replace-irreversibly", "poweroff.target")
	v.leader.expect("raftlock", "ActiveState=inactive", "Result=success")
	for _, lock := range []string{"planner", "unordered"} {
		gap := v.standby.timeOf(lock + ".started").Sub(v.leader.timeOf(lock + ".finished"))
		v.t.Logf("%s: the standby led %v after the job's end", lock, gap.Round(time.Millisecond))
		if gap < 0 || gap > 2*time.Second {
			v.t.Errorf("%s: want 0 to 2 s", lock)
		}
	}
}

// A key that belongs to root makes the agent fail at each start.
func (v voters) unreadableKeyIsReported() {
	h := v.other
	h.must("sh", "-ec", "cd /etc/raftlock; raftlock-sidecar key new >key; chown raftlock key; chmod 600 key; echo 'key-file: key' >>sidecar.yaml")
	if out := h.must("raftlock-sidecar", "config", "check"); strings.Contains(out, "warning") {
		v.t.Errorf("with a readable key: %s", out)
	}
	h.must("chown", "root", "/etc/raftlock/key")
	h.await(`/etc/raftlock/key: the user raftlock cannot read it`, "sh", "-c", "! raftlock-sidecar config check 2>&1")
	if _, err := h.run("systemctl", "restart", "raftlock"); err == nil {
		v.t.Fatal("the agent started")
	}
	h.await(`key.*permission denied`, "journalctl", "--unit=raftlock", "--priority=err")
	h.await(`status 69$`, "sh", "-c", "timeout 20 raftlock run --timeout 1s job -- true; echo status $?")

	// The last voter has no quorum now.
	warnings := v.standby.await(`(?m)^time=\S+ level=WARN`, "journalctl", "--unit=raftlock", "--priority=warning", "--output=cat")
	if strings.Contains(warnings, "level=INFO") {
		v.t.Errorf("the journal's warnings:\n%s", warnings)
	}
}
