package processes

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// waitingScripts starts raftlock run, acquire and hold, each in the queue of its own lock, which the owner
// "first" holds. Each prints its token. The map's keys are the locks.
func waitingScripts(t *testing.T, at *agent, ttl time.Duration) map[string]*typed {
	t.Helper()
	scripts := map[string]*typed{}
	for verb, rest := range map[string][]string{
		"run":     {"--", "sh", "-c", "echo $RAFTLOCK_TOKEN"},
		"acquire": {"--owner", "script"},
		"hold":    {"--owner", "script", "--pid", strconv.Itoa(os.Getpid())},
	} {
		lock := t.Name() + "/" + verb
		at.types(t, "acquire", lock, "--owner", "first", "--ttl", "10m").exits(0)
		scripts[lock] = at.types(t, append([]string{verb, lock, "--wait", "90s", "--ttl", ttl.String()}, rest...)...)
		at.c.waiters(lock, 1)
	}
	return scripts
}

// releases ends the hold of this owner, whatever its token is.
func (a *agent) releases(lock, owner string) {
	a.c.t.Helper()
	a.post("release", fmt.Sprintf(`{"key":%q,"owner":%q}`, lock, owner)).is(a.c.t, 200, "")
}

// granted waits for a script's end, and returns its token. It frees the lock, which also ends a background holder.
func (p *typed) granted(lock string, at *agent) uint64 {
	p.t.Helper()
	token, err := strconv.ParseUint(strings.TrimSpace(p.exits(0)), 10, 64)
	must(p.t, err)
	if strings.Contains(p.errors.String(), "warning") {
		p.t.Errorf("%s: %s", lock, &p.errors)
	}
	<-at.types(p.t, "release", lock, "--token", fmt.Sprint(token)).Done()
	return token
}

// A script that waits stays ahead of a later one if its lease outlasts the fault.
func TestScriptsKeepTheirPlace(t *testing.T) {
	for name, fault := range map[string]func(r roles){
		"agent stopped": func(r roles) { r.others[0].leave(); r.others[0].start() },
		"agent killed":  func(r roles) { r.others[0].Kill(); r.others[0].start() },
		"leader killed": func(r roles) { r.leader.Kill(); r.leader.start() },
	} {
		t.Run(name, func(t *testing.T) {
			c := usual(t)
			r := c.roles()
			other, later := r.voters[0], map[string]*typed{}
			scripts := waitingScripts(t, r.others[0], 10*time.Second)
			for lock := range scripts {
				later[lock] = other.types(t, "run", lock, "--", "sh", "-c", "echo $RAFTLOCK_TOKEN")
				c.waiters(lock, 2)
			}
			began := clock()
			fault(r)
			c.whole(formTime, 5)
			leasesLasted := clock()-began < 5*time.Second // a plain wait has at least two thirds of its lease left
			for lock, script := range scripts {
				c.waiters(lock, 2) // the script is not in the queue twice
				other.releases(lock, "first")
				if first, second := script.granted(lock, other), later[lock].granted(lock, other); first > second && leasesLasted {
					t.Errorf("%s: token %d, after the later waiter's %d", lock, first, second)
				}
			}
		})
	}
}

// After a fault that outlasts its lease, a script queues again, and gets a lock that it may use.
func TestScriptsQueueAgain(t *testing.T) {
	needs.Long(t)
	const ttl = 3 * time.Second
	// Each fault returns the function that ends it.
	for name, fault := range map[string]func(*testing.T, roles, map[string]*typed) func(){
		"no agent": func(_ *testing.T, r roles, _ map[string]*typed) func() {
			r.others[0].leave()
			return r.others[0].start
		},
		"no quorum": func(t *testing.T, r roles, _ map[string]*typed) func() {
			return devagent.Suspend(t, r.voters[1].PID(), r.voters[2].PID(), r.leader.PID())
		},
		"paused": func(t *testing.T, _ roles, scripts map[string]*typed) func() {
			var pids []int
			for _, p := range scripts {
				pids = append(append(pids, p.Cmd.Process.Pid), children(p.Cmd.Process.Pid)...)
			}
			return devagent.Suspend(t, pids...)
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := usual(t)
			r := c.roles()
			other := r.voters[0]
			scripts := waitingScripts(t, r.others[0], ttl)
			end := fault(t, r, scripts)
			expired := map[string]uint64{}
			if name == "paused" { // so each gets a grant that it cannot use
				for lock := range scripts {
					other.releases(lock, "first")
					info, err := other.get(lock)
					must(t, err)
					expired[lock] = info.Token
				}
				until(t, formTime, "the grants expire", func() error { return someHeld(other, t.Name(), false) })
			} else {
				pass(ttl * 3 / 2)
			}
			end()
			c.whole(formTime, 5)
			for lock, script := range scripts {
				if name != "paused" {
					other.releases(lock, "first")
				}
				if token := script.granted(lock, other); token <= expired[lock] {
					t.Errorf("%s: token %d, which has expired", lock, token)
				}
			}
		})
	}
}

func children(parent int) (pids []int) {
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", parent))
	for _, list := range lists {
		text, _ := os.ReadFile(list)
		for word := range strings.FieldsSeq(string(text)) {
			pid, _ := strconv.Atoi(word)
			pids = append(pids, pid)
		}
	}
	return pids
}

// An agent in a container sees no other processes. After its restart, it can prove that a run is gone only
// if both of the run's processes have connected again.
func TestRunIsKilledAfterItsAgentsContainerRestarted(t *testing.T) {
	c := usual(t)
	r := c.roles()
	at, lock := r.others[0], t.Name()
	started := runPath("started-in-a-container")
	holder := start(t, spawn{
		path: program(toolProgram), pidNamespace: true, log: at.LogFile,
		args: []string{"run", "--socket", at.Socket, "--ttl", "10m", lock, "--", "sh", "-c", `: > "$0"; exec sleep 600`, started},
	})
	defer holder.Stop(unix.SIGKILL)
	until(t, formTime, "the command runs", func() error { return os.Remove(started) })
	at.leave()
	at.startAs(spawn{pidNamespace: true})
	until(t, formTime, "the agent watches the runner", func() error {
		descriptors, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fdinfo/*", at.PID()))
		for _, file := range descriptors {
			if text, _ := os.ReadFile(file); strings.Contains(string(text), fmt.Sprintf("\nPid:\t%d\n", holder.PID())) {
				return nil
			}
		}
		return errors.New("it has no pidfd for it")
	})
	pass(time.Second) // the join follows the connection
	holder.Stop(unix.SIGKILL)
	r.voters[0].types(t, "run", "--wait", "30s", lock, "--", "true").exits(0)
	at.leave()
	at.start()
	c.whole(formTime, 5)
}

// raftlock hold warns of the forms that cannot release the lock. It still exits with 0.
func TestHoldWarns(t *testing.T) {
	needs.Programs(t, "bash", "unshare")
	c := usual(t)
	at := c.roles().others[0]
	const (
		container = "container's main process"
		unshare   = "unshare --pid --fork --mount-proc "
	)
	for _, x := range []struct {
		name, script, warning string
		times                 int
	}{
		{"in a script", `t=$(raftlock hold --pid $$ "$0")`, "", 0},
		{"in subshells", `f() { me=$BASHPID; t=$(raftlock hold --pid $me "$0" --wait 30s); }; f & f & f & wait`, "", 0},
		{"repeated with its request id", `for pid in $$ $PPID; do raftlock hold --pid $pid --owner o --request-id r --wait 1s "$0" > token; done; raftlock release --token $(cat token) "$0"`, "", 0},
		{"all the metadata that fits", `raftlock hold --pid $$ --metadata "m=$(printf %04060d 0)" "$0"; :`, "", 0},
		{"a container's script", unshare + `sh -c 'raftlock hold --pid $$ --ttl 2s "$0"; :' "$0"`, container, 1},
		{"under a container's init", `ln -s /bin/sh tini; ` + unshare + `./tini -c 'sh -c "raftlock hold --pid \$\$ --ttl 2s \"\$0\"; :" "$0"; :' "$0"`, container, 1},
		{"another script in a container", unshare + `sh -c 'sh -c "raftlock hold --pid \$\$ --ttl 2s \"\$0\"; :" "$0"; :' "$0"`, "", 0},
	} {
		cmd := exec.Command("bash", "-ec", x.script, "warns/"+x.name)
		cmd.Dir = t.TempDir()
		cmd.Env = append(environment(), "RAFTLOCK_SOCKET="+at.Socket, "PATH="+filepath.Dir(program(toolProgram))+":"+os.Getenv("PATH"))
		out, err := cmd.CombinedOutput()
		if said := string(out); err != nil || strings.Count(said, "warning") != x.times || !strings.Contains(said, x.warning) {
			t.Errorf("%s: %v, want %d warnings with %q: %s", x.name, err, x.times, x.warning, said)
		}
	}
}

// The limit of a plain wait counts from its start, also while the agent is away.
func TestScriptsWaitNoLongerForAnOutage(t *testing.T) {
	needs.Long(t)
	const wait, outage = 8 * time.Second, 5 * time.Second
	c := usual(t)
	r := c.roles()
	at, other, lock := r.others[0], r.voters[0], t.Name()
	other.types(t, "acquire", lock, "--owner", "first", "--ttl", "10m").exits(0)
	script := at.types(t, "acquire", lock, "--owner", "script", "--wait", wait.String(), "--timeout", "1m", "-E", "9")
	c.waiters(lock, 1)
	queued := clock()
	at.leave()
	pass(outage)
	at.start()
	c.whole(formTime, 5)
	back := clock()
	script.exits(9)
	if late := clock() - max(queued+wait, back); late > outage/2 {
		t.Errorf("it ended %s late", late)
	}
	other.releases(lock, "first")
}

// Released scripts get the status 75 if their agent is stopped during a wait, and does not return.
func TestScriptsAgentStopsForGood(t *testing.T) {
	needs.Long(t)
	c := usual(t)
	r := c.roles()
	at, other, lock := r.others[0], r.voters[0], t.Name()
	other.types(t, "acquire", lock, "--owner", "first", "--ttl", "10m").exits(0)
	script := at.types(t, "acquire", lock, "--owner", "script", "--wait", "5s", "--timeout", "2s")
	c.waiters(lock, 1)
	at.leave()
	script.exits(75)
	at.start()
	c.whole(formTime, 5)
	other.releases(lock, "first")
}

// A grant whose lease has expired during a pause is still reported while its minimum time runs. Nobody else
// can have the lock, and a retry would queue behind that very grant.
func TestScriptsKeepAGrantWithAMinimumTime(t *testing.T) {
	needs.Long(t)
	c := usual(t)
	r := c.roles()
	at, other, lock := r.others[0], r.voters[0], t.Name()
	other.types(t, "acquire", lock, "--owner", "first", "--ttl", "10m").exits(0)
	script := at.types(t, "acquire", lock, "--owner", "script", "--wait", "30s", "--ttl", "3s", "--hold-at-least", "10m")
	c.waiters(lock, 1)
	resume := devagent.Suspend(t, script.Cmd.Process.Pid)
	other.releases(lock, "first")
	until(t, formTime, "the lease expires", func() error {
		info, err := other.get(lock)
		if err == nil && info.Kept == 0 {
			err = errors.New("it has not")
		}
		return err
	})
	resume()
	script.exits(0)
	other.types(t, "admin", "force-release", "--now", "--yes", "--admin-socket", other.AdminSocket, lock).exits(0)
}

// The history tells a script that has exited from one that has released its lock.
func TestScriptsHistorySaysHowAHoldEnded(t *testing.T) {
	needs.Long(t)
	at := usual(t).roles().others[0]
	for name, want := range map[string]string{"exits": "SESSION_ENDED", "releases": "RELEASED"} {
		lock, job := t.Name()+"/"+name, exec.CommandContext(t.Context(), "sleep", "600")
		must(t, job.Start())
		token := at.types(t, "hold", lock, "--pid", strconv.Itoa(job.Process.Pid)).exits(0)
		if name == "releases" {
			at.types(t, "release", lock, "--token", strings.TrimSpace(token)).exits(0)
		}
		_, _ = job.Process.Kill(), job.Wait()
		until(t, formTime, "the history says "+want, func() error {
			if out := at.types(t, "history", lock).exits(0); !strings.Contains(out, want) {
				return fmt.Errorf("got %s", out)
			}
			return nil
		})
	}
}
