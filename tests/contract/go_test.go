package contract

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/sdk/go/election"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
	"github.com/raftlock/raftlock/tests/released"
)

// goWorkerVariable makes the test program run as the worker or the waiter, which saves linking another program.
const goWorkerVariable = "CONTRACT_GO_WORKER"

func goProgram(t *testing.T, role string) program {
	needs.Long(t)
	self, err := os.Executable()
	must(t, err)
	return program{args: []string{self}, env: []string{goWorkerVariable + "=" + role}}
}

// goWaiterOf compiles the waiter with a release's client.
func goWaiterOf(t *testing.T, r released.Release) program {
	waiter, err := os.ReadFile("go_waiter_test.go")
	must(t, err)
	source := r.Source(t, root)
	main := strings.Replace(string(waiter), "package contract", "package main", 1) + "func main() { goWaiter(fromMillis(os.Args[1])) }\n"
	must(t, os.WriteFile(filepath.Join(source, "waiter.go"), []byte(main), 0o600))
	build := exec.Command("go", "build", "-buildvcs=false", "-ldflags=-w", "waiter.go")
	build.Dir = source
	devagent.Output(t, build)
	return program{args: []string{filepath.Join(source, "waiter")}, release: r}
}

func TestGoWaits(t *testing.T) {
	needs.Also(t, "upgrade")
	p := goProgram(t, "waiter")
	if r, ok := released.Compared(t); ok {
		p = goWaiterOf(t, r)
	}
	ownSession := []string{"Session.Lock", "RunInSession"}
	direct := []string{"Lock", "RLock", "permit", "LockAgain", "LockAll", "Do"}
	outcomes := table{
		{scenarios: outages, calls: ownSession, outcome: "session ended", why: "the caller's own session is not replaced"},
		{scenarios: lateGrant, calls: ownSession, outcome: "lost or session ended", why: "the caller's own session is not replaced"},
	}
	checkWaits(t, p, outcomes, calls{
		waits:     append([]string{"Campaign", "Run", "Named"}, direct...),
		periodic:  []string{"periodic", "periodic-TryDo"},
		unlimited: []string{"Locker"},
		tries:     []string{"TryLock"},
		loops:     []string{"Campaign-loop", "Run-loop", "Named-loop", "Locker-loop"},
		direct:    direct,
		steadfast: []string{"Campaign", "Run", "Locker"},
		fragile:   append([]string{"Lock-in-lock", "Lock-in-other", "LockAll-in-lock", "Campaign-in-lock", "Run-in-lock"}, ownSession...),
	})
}

func TestGo(t *testing.T) {
	check(t, goProgram(t, "worker"),
		kind{name: "Run", loop: true, closeWaits: true},
		kind{name: "RunInSession", loop: true, oneSession: true},
		kind{name: "Do", closeWaits: true, lacks: []string{"resign"}},
		kind{name: "Lock", holds: withHandle, closeWaits: true},
		kind{name: "Session.Lock", holds: withHandle, closeWaits: true})
}

func goWorker(args []string) {
	kind, name, ttl, grace, atMost := args[0], args[1], fromMillis(args[2]), fromMillis(args[3]), fromMillis(args[4])
	var opts []raftlock.Option
	if ttl > 0 {
		opts = append(opts, raftlock.WithTTL(ttl))
	}
	if grace > 0 {
		opts = append(opts, raftlock.WithGrace(grace))
	}
	client, err := raftlock.NewClient(opts...)
	if err != nil {
		panic(err)
	}
	e, closeAll := election.New(client, nil, name), func(context.Context) error { return client.Close() }
	take := client.Lock
	if strings.Contains(kind, "Session") {
		session, err := client.Session(context.Background())
		if err != nil {
			panic(err)
		}
		e, closeAll, take = election.New(client, session, name), session.Close, session.Lock
	}
	var lockOpts []raftlock.LockOption
	if atMost > 0 {
		e.WithHoldAtMost(atMost)
		lockOpts = append(lockOpts, raftlock.WithHoldAtMost(atMost))
	}

	running, stop := context.WithCancel(context.Background())
	defer stop()
	var handle atomic.Pointer[raftlock.Lock]
	call := func(ctx context.Context, line string) {
		var err error
		command, argument, _ := strings.Cut(line, " ")
		switch command {
		case "stop":
			stop()
		case "resign":
			if err = e.Resign(ctx); errors.Is(err, context.DeadlineExceeded) {
				fmt.Println("timeout resign")
				return
			}
		case "release":
			err = handle.Load().Unlock(ctx)
		case "take":
			_, err = take(ctx, argument)
		case "close":
			err = closeAll(ctx)
		case "extend":
			err = handle.Load().Extend(fromMillis(argument))
		}
		if err != nil {
			fmt.Println("error", err)
			return
		}
		fmt.Println("done", command)
	}
	queue := make(chan string, 1000)
	work := func(ctx context.Context, term *raftlock.Lock) error {
		handle.Store(term)
		token, _ := term.Token()
		fmt.Println("start", token)
		defer fmt.Println("end")
		defer context.AfterFunc(ctx, func() { fmt.Println("told") })()
		for {
			switch line := <-queue; line {
			case "return":
				return nil
			case "check":
				fmt.Println("handle", map[bool]string{true: "valid", false: "invalid"}[term.Valid()])
			case "fail":
				return errors.New("broken step")
			default:
				call(ctx, line)
			}
		}
	}
	run := func() error {
		switch kind {
		case "Do":
			return client.Do(running, name, work, lockOpts...)
		case "Lock", "Session.Lock":
			lock, err := take(running, name)
			if err != nil {
				return err
			}
			return errors.Join(work(lock.Context(), lock), lock.Unlock(running))
		}
		return e.Run(running, "", work)
	}
	go func() { fmt.Println("ended", run()) }()
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		if line, ok := strings.CutPrefix(in.Text(), "work "); ok {
			queue <- line
		} else {
			go call(context.Background(), line)
		}
	}
}
