// Command fencing shows why a lock alone does not protect a resource, and what does.
//
// A worker takes the lock, checks once more that it holds it, and is paused before it
// writes. Here SIGSTOP pauses it. In real life it can be a long garbage collection,
// memory that was swapped out, or a virtual machine that is moved. The worker's lease
// runs out, and a second worker gets the lock and writes. Then the first worker
// continues, and its write arrives late. No lock can recall that write. But the store
// refuses it, because its token is lower than the highest one that the store has seen. If
// the late write wins, the example fails (exit status 1).
//
//	go run ./examples/fencing
//	go run ./examples/fencing --without-guard    # this one fails
package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/sdk/go/guard"
	"github.com/raftlock/raftlock/sdk/go/guard/httpguard"
)

const (
	lockName = "examples/report"
	// ttl is short, so that the lease of the paused worker runs out soon. A real
	// application needs a TTL that is longer than an election (up to 3 s).
	ttl      = time.Second
	patience = 30 * time.Second
)

func main() {
	log.SetFlags(0)
	withoutGuard := flag.Bool("without-guard", false, "leave the guard out, to see what it is for")
	store := flag.String("store", "", "be the first worker, and write to this address (the example starts itself so)")
	flag.Parse()

	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if *store != "" {
		if err := firstWorker(ctx, *store); err != nil {
			log.Fatal("first worker: ", err)
		}
		return
	}
	if err := story(ctx, *withoutGuard); err != nil {
		log.Fatal("FAILED: ", err)
	}
	fmt.Println("ok: the late write was refused, the report is the second worker's")
}

// A reportStore keeps one report. It represents any system to which many hosts write. It
// knows nothing about tokens: the last write wins.
type reportStore struct {
	mu     sync.Mutex
	report string
}

func (s *reportStore) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	text, err := io.ReadAll(io.LimitReader(r.Body, 1<<20))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.report = string(text)
}

func (s *reportStore) get() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.report
}

// firstWorker checks its lock right before it writes. A pause after the check
// still makes the write late.
func firstWorker(ctx context.Context, store string) error {
	client, err := raftlock.NewClient(raftlock.WithTTL(ttl), raftlock.WithLogger(slog.New(slog.DiscardHandler)))
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	err = client.Do(ctx, lockName, func(ctx context.Context, lock *raftlock.Lock) error {
		token, err := lock.Token() // the lock is held: Token has just checked the clock
		if err != nil {
			return err
		}
		fmt.Println("holds", token)
		// The worker is paused here. It continues when a line arrives on stdin.
		_, _ = bufio.NewReader(os.Stdin).ReadString('\n')
		// The loss ends ctx, but maybe not before the write. This example always sends it.
		status, err := put(context.WithoutCancel(ctx), store, "by the first worker", token)
		if err == nil {
			fmt.Println("wrote", status)
		}
		return err
	})
	if errors.Is(err, raftlock.ErrLost) { // as expected, and too late to stop the write
		return nil
	}
	return err
}

func put(ctx context.Context, store, text string, token uint64) (status int, err error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPut, "http://"+store+"/report", strings.NewReader(text))
	if err != nil {
		return 0, err
	}
	httpguard.SetToken(r.Header, token)
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return 0, err
	}
	return answer.StatusCode, answer.Body.Close()
}

// story runs the store and the second worker. It pauses the first worker with
// SIGSTOP to simulate a stall.
func story(ctx context.Context, withoutGuard bool) error {
	store := &reportStore{}
	var handler http.Handler = store
	if !withoutGuard {
		// The guard checks the token of each write before the store sees it. This store ends
		// with the process. For one that outlasts it, use guard.Open.
		handler = httpguard.Handler(guard.InMemory(), httpguard.Always(lockName), store)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	server := &http.Server{Handler: handler, ReadHeaderTimeout: 10 * time.Second}
	go func() { _ = server.Serve(l) }()
	defer func() { _ = server.Close() }()

	first, err := startFirst(ctx, l.Addr().String())
	if err != nil {
		return err
	}
	defer first.end()
	var token uint64
	if err := first.hear("holds", &token); err != nil {
		return err
	}
	fmt.Printf("the first worker holds with token %d, and is stopped before it writes\n", token)
	if err := first.cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	if err := secondWorker(ctx, l.Addr().String()); err != nil {
		return err
	}

	if err := first.cmd.Process.Signal(syscall.SIGCONT); err != nil {
		return err
	}
	if _, err := io.WriteString(first.in, "go on\n"); err != nil {
		return err
	}
	var status int
	if err := first.hear("wrote", &status); err != nil {
		return err
	}
	fmt.Printf("the first worker goes on and writes: %d %s\n", status, http.StatusText(status))
	if got := store.get(); got != "by the second worker" {
		return fmt.Errorf("the report is %q: a worker whose lease had expired wrote last", got)
	}
	return nil
}

func secondWorker(ctx context.Context, store string) error {
	client, err := raftlock.NewClient(raftlock.WithTTL(ttl))
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	asked := time.Now()
	return client.Do(ctx, lockName, func(ctx context.Context, lock *raftlock.Lock) error {
		token, err := lock.Token()
		if err != nil {
			return err
		}
		fmt.Printf("the second worker holds with token %d, after %s\n", token, time.Since(asked).Round(10*time.Millisecond))
		status, err := put(ctx, store, "by the second worker", token)
		if err == nil {
			fmt.Printf("the second worker writes: %d %s\n", status, http.StatusText(status))
		}
		return err
	})
}

// worker is the process of the first worker.
type worker struct {
	cmd *exec.Cmd
	in  io.Writer
	out *bufio.Scanner
}

func startFirst(ctx context.Context, store string) (*worker, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, self, "--store", store)
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	return &worker{cmd, in, bufio.NewScanner(out)}, cmd.Start()
}

// hear reads the worker's next line, which consists of a word and a number.
func (w *worker) hear(word string, number any) error {
	if !w.out.Scan() {
		return fmt.Errorf("the first worker exited before it printed %q: is an agent running? (make run)", word)
	}
	if _, err := fmt.Sscanf(w.out.Text(), word+" %d", number); err != nil {
		return fmt.Errorf("parse the first worker's output %q: %w", w.out.Text(), err)
	}
	return nil
}

func (w *worker) end() {
	_ = w.cmd.Process.Kill()
	_ = w.cmd.Wait()
}
