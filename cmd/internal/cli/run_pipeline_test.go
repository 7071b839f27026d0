package cli

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/tests/helpers/fakeagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// pipelines is a job with pipelineCount pipelines. Their loaders print their PIDs when they are ready, and
// their names if their input ends.
// The idle processes get their signals between a writer and its loader, which widens the race.
// $0 is the socket of an inner run, and $1 a command with which both runs begin.
const (
	pipelineCount = 6
	pipelines     = `
eval "$1"
exec 3>&1
dump() { sleep 60 & for i in {1..8}; do sleep 60 >/dev/null & done; echo half; wait; }
load() { read -r; echo $BASHPID >&3; read -r; echo "$1" >&3; }
export -f dump load
dump | load plain &
bash -c 'bash -c dump; :' | bash -c 'load nested' &
dump | cat | cat | cat | load long &
result=$(dump | load command-substitution) &
{ exec 4> >(load process-substitution); dump >&4; } &
raftlock --socket "$0" run b -- bash -c "$1 dump" | load inner-run &
wait`
)

func TestStopDoesNotEndAPipelinesInput(t *testing.T) {
	needs.Long(t) // and not parallel, because a warden that is short of CPU time holds no pipes
	const deaf = "trap '' TERM;"
	silence, wait := stopKinds["not renewed"].stop, stopKinds["hold-at-most"].stop
	for _, c := range []struct {
		name, flags, prefix string
		stop                stopper
	}{
		{"TERM", "", "", termToRunner},
		{"HUP", "", "", func(_ *testing.T, _ *fakeagent.Agent, p *program) { p.signal(syscall.SIGHUP) }},
		{"KILL", "", "", stopKinds["KILL"].stop},
		{"revoked", "", "", forceRelease},
		{"lost", "", "", func(_ *testing.T, a *fakeagent.Agent, _ *program) { a.EndSessions() }},
		{"not renewed", "--ttl 4s --stop-timeout 2s", "", silence},
		{"hold-at-most", "--hold-at-most 2s", "", wait},
		{"hold-at-most, TERM is ignored", "--hold-at-most 2s --stop-timeout 200ms", deaf, wait},
	} {
		t.Run(c.name, func(t *testing.T) {
			expectMostlyClean(t, func() error {
				a, socket := startAgent(t)
				_, innerSocket := startAgent(t)
				p := runInShell(t, socket, `exec raftlock run $0 a -- bash -c "$@"`, c.flags, pipelines, innerSocket, c.prefix)
				// Even unprotected loaders often get their signals in time, above all on a busy host.
				// So also watch whether the warden opens their pipes.
				opens, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
				if err != nil {
					t.Fatal(err)
				}
				defer unix.Close(opens)
				for range pipelineCount {
					if _, err := unix.InotifyAddWatch(opens, "/proc/"+p.line()+"/fd/0", unix.IN_OPEN); err != nil {
						return fmt.Errorf("watch a loader's input: %w", err) // it may have been stopped already
					}
				}
				c.stop(t, a, p)
				published := p.rest()
				if _ = p.cmd.Wait(); published != "" {
					return fmt.Errorf("half an input was published: %q", published)
				}
				var first unix.InotifyEvent
				event := make([]byte, unix.SizeofInotifyEvent)
				_, _ = unix.Read(opens, event)
				if _, _ = binary.Decode(event, binary.NativeEndian, &first); first.Mask != unix.IN_OPEN {
					return errors.New("the warden held no pipe")
				}
				return nil
			})
		})
	}
}

// expectMostlyClean fails if more than about a third of the tries are bad. It cannot ask for
// none, because a warden on a busy host holds no pipes. So it asks for two clean tries, and for two more
// after each bad one.
//
// If half of all tries are bad, eight calls all pass once in 2,000 runs. If a tenth are, one of them fails
// less than once in a million runs.
func expectMostlyClean(t *testing.T, try func() error) {
	t.Helper()
	const neededMax = 20
	for tries, bad, needed := 0, 0, 2; needed > 0; tries++ {
		if needed >= neededMax {
			t.Fatalf("%d of %d tries were bad", bad, tries)
		}
		if err := try(); err == nil {
			needed--
		} else {
			t.Log(err)
			bad++
			needed += 2
		}
	}
}

// The pipes are closed after the signals, and leave enough descriptors for sending those.
func TestLoaderThatIgnoresTheSignalSeesItsInputEnd(t *testing.T) {
	t.Parallel()
	const job = `for i in $(seq 30); do sleep 60 | { echo ready; exec cat; } & done
		sleep 60 | { trap '' TERM; echo ready; cat; echo ended; }`
	for _, limit := range []string{"24", "1024"} {
		_, socket := startAgent(t)
		p := runInShell(t, socket, `ulimit -n $0; exec raftlock run --ttl 1h --stop-timeout 10m a -- sh -c "$1"`, limit, job)
		for range 31 {
			p.line()
		}
		p.signal(syscall.SIGTERM)
		p.printsOnly("ended\n")
		p.exits(143)
	}
}

// While a process waits for a socket in splice(2), opening its pipe blocks, and not even SIGKILL ends that.
func TestLockedPipeDoesNotBlockAStop(t *testing.T) {
	t.Parallel()
	needs.Programs(t, "python3")
	const splicer = `
import os, signal, socket
signal.signal(signal.SIGTERM, signal.SIG_IGN)
sockets, pipe = socket.socketpair(), os.pipe()
signal.alarm(120)
print(os.getpid(), flush=True)
os.splice(sockets[0].fileno(), pipe[1], 1)`
	for name, stop := range map[string]stopper{
		"revoked": forceRelease,
		"the warden is killed after SIGTERM": func(t *testing.T, _ *fakeagent.Agent, p *program) {
			p.signal(syscall.SIGTERM)
			p.line()
			send(t, wardenOf(t, p), syscall.SIGKILL)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, socket := startAgent(t)
			p := start(t, socket, "run", "--ttl", "4s", "a", "--", "sh", "-c", `trap 'echo TERM' TERM; python3 -c "$0" & wait; wait`, splicer)
			awaitState(t, p.line(), "S")
			stop(t, a, p)
			p.rest()
			p.exits(76)
		})
	}
}

// The daemon outlives the run, so a warden that opened its locked pipe could not exit.
func TestDaemonsLockedPipeDoesNotBlockTheExit(t *testing.T) {
	t.Parallel()
	needs.Programs(t, "python3")
	const job = `
import os, signal, socket, time
signal.signal(signal.SIGTERM, signal.SIG_IGN)
sockets, pipe, detached = socket.socketpair(), os.pipe(), os.pipe()
if not os.fork():
    os.setsid()
    signal.alarm(120)
    print(os.getpid(), flush=True)
    os.closerange(0, 3)
    os.write(detached[1], b"x")
    os.splice(sockets[0].fileno(), pipe[1], 1)
os.read(detached[0], 1)
if not os.fork():
    os.close(pipe[1])
    time.sleep(120)
exit(5)`
	_, socket := startAgent(t)
	p := start(t, socket, "run", "--stop-timeout", "300ms", "a", "--", "python3", "-c", job)
	daemon := p.line()
	pid, err := strconv.Atoi(daemon)
	if err != nil {
		t.Fatal(err)
	}
	defer send(t, pid, syscall.SIGKILL)
	p.exits(5)
	awaitState(t, daemon, "S")
}
