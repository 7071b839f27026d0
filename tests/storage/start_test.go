package storage

import (
	"fmt"
	"hash/crc32"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

var bin string

func TestMain(m *testing.M) {
	needs.OnlyPackage(m, "agents")
	os.Exit(devagent.Main(m, "../..", &bin))
}

var (
	numbers          = regexp.MustCompile(`\d+`)
	wrongCause       = regexp.MustCompile(`is damaged|is incomplete|must be owned|file exists|was deleted|empty directory|another agent`)
	anotherDirectory = regexp.MustCompile(`with --data-dir|mount a writable|Create a directory`)
)

// workers is how many agents share the operations of one role. More would starve each other on a small host.
const workers = 6

func TestEachOperationOfAStartFails(t *testing.T) {
	needs.Long(t)
	needs.Programs(t, "strace")
	for role, prepare := range map[string]func(*testing.T) *subject{
		"voter": voter, "large voter": largeVoter, "forwarder": forwarder, "first start": firstStart,
	} {
		t.Run(role, func(t *testing.T) {
			var sum counts
			var group sync.WaitGroup
			for worker := range workers {
				group.Go(func() {
					t.Run(strconv.Itoa(worker), func(t *testing.T) { prepare(t).failShare(worker, &sum) })
				})
			}
			group.Wait()
			tried, hit := sum.tried.Load(), sum.hit.Load()
			t.Logf("%d faults tried, %d hit, %d exits, %d wrong messages", tried, hit, sum.exits.Load(), sum.wrong.Load())
			if hit < tried/2 {
				t.Errorf("only %d of %d faults have hit, want at least half", hit, tried)
			}
		})
	}
}

type counts struct{ tried, hit, exits, wrong atomic.Int64 }

// failShare tries one worker's share of the faults.
func (s *subject) failShare(worker int, sum *counts) {
	s.reset()
	sound, trace := s.start("", listingFlags()...)
	operations := operationsIn(trace, s.dir)
	if !sound.ready || len(operations) == 0 {
		s.t.Fatalf("a start without a fault has %d operations, and ends with %+v", len(operations), sound)
	}
	for _, op := range operations {
		for _, f := range faults {
			if s.workerOf(op) == worker && f.appliesTo(op) {
				s.fail(op, f, sum)
			}
		}
	}
}

// workerOf ignores what differs among the workers: the directory, and the numbers in a snapshot's name.
func (s *subject) workerOf(op operation) int {
	file := numbers.ReplaceAllString(strings.TrimPrefix(op.path, s.dir), "")
	return (int(crc32.ChecksumIEEE([]byte(op.call+file))>>1) + op.nth) % workers
}

// fail starts the agent with one fault, and then without it.
func (s *subject) fail(op operation, f fault, sum *counts) {
	sum.tried.Add(1)
	s.reset()
	o, trace := s.start(f.errno.Error(), f.flags(op)...)
	if !o.exited && !strings.Contains(trace, "(INJECTED)") {
		return
	}
	sum.hit.Add(1)
	what := fmt.Sprintf("%s at %s number %d of %q (lasting: %t)", f.name, op.call, op.nth, strings.TrimPrefix(op.path, s.dir), f.lasting)
	if o.exited {
		sum.exits.Add(1)
		s.t.Logf("%s: exit status %d", what, o.status)
	}
	if problem := s.wrongMessage(op, f, o); problem != "" {
		sum.wrong.Add(1)
		s.t.Errorf("%s: %s:\n%s", what, problem, o.output)
	}
	s.checkData(what, o)
}

// wrongMessage says what is wrong with the output of a start, or returns "". An agent that gets ready may be silent.
func (s *subject) wrongMessage(op operation, f fault, o outcome) string {
	said := o.output
	if _, last, ok := strings.Cut(said, "raftlock-sidecar:"); ok {
		said = last // an operator who sees the exit reads only this
	}
	files, _ := os.ReadDir(s.dir) // a first start may not have created it
	switch {
	case wrongCause.MatchString(o.output):
		return fmt.Sprintf("it says %q", wrongCause.FindString(o.output))
	case len(files) > 0 && anotherDirectory.MatchString(o.output):
		return "it advises another directory"
	case o.ready:
		return ""
	case !strings.Contains(said, f.errno.Error()):
		return "it does not name the error"
	case !o.exited:
		return ""
	case o.status != 1:
		return fmt.Sprintf("it exits with %d, want 1", o.status)
	case len(files) == 0 && f.errno == syscall.EROFS && !anotherDirectory.MatchString(said):
		return "it does not offer another directory, although this one is empty"
	case op.path == s.dir && f.errno == syscall.EROFS && !strings.Contains(said, "ReadWritePaths="):
		return "it does not name ReadWritePaths="
	case s.saved != "" && !strings.Contains(said, "keep the directory"):
		return "it does not say to keep the directory"
	}
	return ""
}

// checkData checks what the agent has shown despite the fault, and what it shows at a start without one.
func (s *subject) checkData(what string, faulty outcome) {
	want, known := s.want, s.saved != ""
	switch {
	case !known && faulty.ready:
		want, known = faulty.state, true
	case faulty.ready && !faulty.state.equal(want):
		s.t.Errorf("%s: wrong data: the agent runs with %+v, want %+v:\n%s", what, faulty.state, want, faulty.output)
	}
	switch next, _ := s.start(""); {
	case !next.ready:
		s.t.Errorf("%s: wrong data: the next start fails:\n%s\nafter:\n%s", what, next.output, faulty.output)
	case known && !next.state.equal(want):
		s.t.Errorf("%s: wrong data: the next start has %+v, want %+v:\n%s", what, next.state, want, faulty.output)
	}
}
