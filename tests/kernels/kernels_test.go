//go:build linux

package kernels

import (
	"context"
	"encoding/base64"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// TestOldestKernel is the part that is short and needs no root.
func TestOldestKernel(t *testing.T) {
	m := newMachine(t, 418, host)
	m.checkStatus()
	m.checkHold()
	m.finish(m.run("run"))
}

// TestKernels tries each row of the table. 5.10 stands for all from 5.3 to 6.4.
func TestKernels(t *testing.T) {
	needs.Long(t)
	kernels := []kernel{418, 510, 608, thisKernel()}
	var python string
	var env []string
	if os.Getenv("RAFTLOCK_REAL_KERNEL") != "" {
		kernels = kernels[3:]
	} else {
		if thisKernel() < pidfs {
			needs.LeaveOut(t, "Linux 6.9")
		}
		python, env = devagent.Python(t, root)
	}
	places := []string{host}
	if needs.Root(t, "agents that cannot see their clients") {
		places = append(places, sidecar, hidepid)
	}
	var all sync.WaitGroup // t.Parallel would run only a few at a time, and they mostly wait
	for _, k := range kernels {
		for _, place := range places {
			all.Go(func() {
				t.Run(k.String()+"/"+place, func(t *testing.T) { newMachine(t, k, place).story(python, env) })
			})
		}
	}
	all.Wait()
}

// story has clients hold locks through pauses and a restart of the agent, and then kills them.
func (m *machine) story(python string, env []string) {
	holders := map[string]*process{"go": m.start(host, nil, os.Args[0], "holder")}
	if python != "" {
		holders["python"] = m.start(host, env, python, "testdata/holder.py")
		holders["lines"] = m.start(host, append(slices.Clip(env), "PYTHONPATH="+root+"/examples/protocol"), python, "testdata/lines.py")
	}
	run := m.run("run")
	pids, pass := []int{run.warden}, ""
	for name, h := range holders {
		if line := h.line(); name == "go" {
			pass = line
		}
		pids = append(pids, h.Process.Pid)
	}
	allStillHold := func(after string) {
		for name, h := range holders {
			if h.ask(after) != "true" {
				m.Fatalf("%s lost its lock after the %s", name, after)
			}
		}
	}

	resume := devagent.Suspend(m, pids...)
	m.pauseUntilDisconnected()
	m.checkPassCannotResume(pass)
	resume()
	allStillHold("pause")

	devagent.Suspend(m, pids...)
	m.agent.Kill()
	m.startAgent()
	m.checkPassCannotResume(pass)
	resume()
	allStillHold("restart")
	m.await("all to resume", func() bool { return m.status().Sessions == uint64(len(pids)) })
	m.finish(run)

	m.checkDeaths(holders)
	m.checkStatus()
	m.checkHold()
	m.checkPolicy()
}

// pauseUntilDisconnected pauses the agent for 8 s. It returns when the agent's keepalive has closed the
// connections of paused clients, after 15 s.
func (m *machine) pauseUntilDisconnected() {
	silent, err := net.Dial("unix", m.agent.Socket)
	must(m, err)
	defer silent.Close()
	defer context.AfterFunc(m.ctx, func() { _ = silent.Close() })()
	_, err = io.WriteString(silent, http2.ClientPreface)
	must(m, errors.Join(err, http2.NewFramer(silent, nil).WriteSettings()))
	m.status() // the agent has had time to read that
	resume := devagent.Suspend(m, m.agent.PID())
	<-time.After(8 * time.Second)
	resume()
	_, _ = io.Copy(io.Discard, silent)
}

// checkPassCannotResume tries to take a session away from its paused opener.
func (m *machine) checkPassCannotResume(pass string) {
	both, err := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(pass, "raftlock1."))
	must(m, err)
	conn, err := grpc.NewClient("unix://"+m.agent.Socket, grpc.WithTransportCredentials(insecure.NewCredentials()))
	must(m, err)
	defer conn.Close()
	for _, key := range [][]byte{nil, both[16:]} {
		stream, err := api.NewRaftLockClient(conn).Session(m.ctx)
		must(m, err)
		must(m, stream.Send(&api.SessionRequest{Request: &api.SessionRequest_Resume{Resume: &api.Resume{
			Session: both[:16], Secret: both[16:], Seq: 100, ProcessKey: key,
		}}}))
		var answer *api.SessionResponse
		for answer.GetAttached() == nil {
			answer, err = stream.Recv()
			must(m, err)
		}
		if answer.GetAttached().Reason != api.Reason_REASON_DENIED {
			m.Fatalf("a resume with a pass was told %v", answer)
		}
	}
}

// job is a "raftlock run" whose command runs until its input ends.
type job struct {
	*process
	lock   string
	warden int
}

func (m *machine) run(lock string) job {
	p := m.cli("run", "--ttl", ttl.String(), lock, "--", "sh", "-c", "echo $PPID; exec cat")
	warden, err := strconv.Atoi(p.line())
	must(m, err)
	process, _ := os.FindProcess(warden) // it never fails on Linux
	m.Cleanup(func() { _ = process.Kill() })
	return job{p, lock, warden}
}

func (m *machine) finish(j job) {
	must(m, errors.Join(j.input.Close(), j.Wait()))
	m.awaitFree(j.lock)
}

// checkDeaths kills the holders. It also kills the warden of a run whose runner is paused: that
// lock must stay taken until the runner has cleaned up.
func (m *machine) checkDeaths(holders map[string]*process) {
	run := m.run("killed")
	resume := devagent.Suspend(m, run.Process.Pid)
	must(m, syscall.Kill(run.warden, syscall.SIGKILL))
	if m.kernel < pidfdOpen {
		holders["go"].ask("shorten")
	}
	for _, h := range holders {
		h.kill()
	}
	for name := range holders {
		if m.kernel >= pidfdOpen || name != "python" { // by its short TTL, or by its hang-up
			m.awaitFree(name)
		}
	}
	if !m.held(run.lock) {
		m.Fatal("the lock of a run is free before its runner has killed the job")
	}
	resume()
	_ = run.Wait()
	if m.kernel >= pidfdOpen {
		m.awaitFree(run.lock)
	} else if !m.held(run.lock) {
		m.Error("the agent saw a death that this kernel cannot report")
	}
}

func (m *machine) checkStatus() {
	text, err := io.ReadAll(m.cli("status").output)
	must(m, err)
	for _, k := range []kernel{pidfdOpen, peerPidfd} {
		if strings.Contains(string(text), "needs Linux "+k.String()) != (m.kernel < k) {
			m.Errorf("status is wrong about Linux %v:\n%s", k, text)
		}
	}
}

func (m *machine) checkHold() {
	script := m.start(host, nil, "/bin/sh", "-c", "exec cat")
	must(m, m.cli("hold", "--pid", strconv.Itoa(script.Process.Pid), "--ttl", ttl.String(), "hold").Wait())
	if script.ask("alive"); !m.held("hold") {
		m.Fatal("the lock is free while its process lives")
	}
	must(m, script.Process.Kill()) // it stays a zombie
	m.awaitFree("hold")
}

// checkPolicy checks where the agent knows the unit of a caller.
func (m *machine) checkPolicy() {
	const initial = "cgroup:[4026531835]"
	if namespace, _ := os.Readlink("/proc/self/ns/cgroup"); namespace != initial {
		return // then it depends on the container
	}
	err := m.cli("run", "placed", "--", "true").Wait()
	if want := m.kernel >= peerPidfd && m.place == host; (err == nil) != want {
		m.Errorf("a rule for units: got %v, want it to work: %v", err, want)
	}
}
