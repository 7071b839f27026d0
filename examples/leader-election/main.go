// Command leader-election lets several processes elect a leader. It kills the leader and
// shows that the next one takes over, until no candidate is left.
//
// The leader holds the lock "examples/leader", and the others wait in its queue. The next one leads
// a few milliseconds after the leader's process has died, without waiting for a timeout. If two
// processes ever lead at the same time, the example fails (exit status 1).
//
//	go run ./examples/leader-election
//	go run ./examples/leader-election --without-lock    # this one fails
package main

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/sdk/go/election"
)

const (
	lockName = "examples/leader"
	// term is how long each leader leads before it is killed.
	term = 300 * time.Millisecond
	// patience limits every wait, so that the example also ends if there is no agent.
	patience = 30 * time.Second
)

func main() {
	log.SetFlags(0)
	candidates := flag.Int("candidates", 3, "how many processes stand for election")
	withoutLock := flag.Bool("without-lock", false, "leave the lock out, to see what it is for")
	stand := flag.Int("stand", 0, "be the candidate of this number (the example starts itself so)")
	flag.Parse()

	if *stand > 0 {
		if err := candidate(*stand, *withoutLock); err != nil {
			log.Fatalf("candidate %d: %v", *stand, err)
		}
		return
	}
	if err := story(*candidates, *withoutLock); err != nil {
		log.Fatal("FAILED: ", err)
	}
	fmt.Println("ok: never two leaders at a time")
}

// candidate is all that an application has to do. It prints what happens to standard
// output, and remains a candidate until its standard input ends.
func candidate(number int, withoutLock bool) error {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		stop()
	}()

	client, err := raftlock.NewClient()
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	fmt.Println("stands")
	if withoutLock {
		fmt.Println("leads", 0)
		<-ctx.Done()
		return nil
	}
	// Other processes read this value with Election.Leader. Usually it is the leader's address.
	value := fmt.Sprint("candidate ", number)
	if err := election.New(client, nil, lockName).Run(ctx, value, lead); ctx.Err() == nil {
		return err
	}
	return nil
}

// lead does the work that only the leader may do, one step at a time, until the term ends. Before each
// step it checks that it still leads. If a step writes to another system, it must send the token
// too, because the process can be paused between this check and the write.
func lead(ctx context.Context, held *raftlock.Lock) error {
	token, err := held.Token()
	if err != nil {
		return err
	}
	fmt.Println("leads", token)
	for held.Valid() {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(50 * time.Millisecond):
		}
	}
	return nil
}

// said is a line that a candidate has printed.
type said struct {
	who, token int
	what       string
	at         time.Time
}

// story starts the candidates and kills each leader after its term.
func story(n int, withoutLock bool) error {
	lines := make(chan said, 3*n)
	candidates := make(map[int]*exec.Cmd)
	defer func() {
		for _, c := range candidates {
			_ = c.Process.Kill()
			_ = c.Wait()
		}
	}()
	for i := 1; i <= n; i++ {
		c, err := start(i, withoutLock, lines)
		if err != nil {
			return err
		}
		candidates[i] = c
	}

	leader, killed := said{}, time.Time{}
	for ended, standing := 0, 0; ended < n; {
		var over <-chan time.Time
		if leader.who > 0 && standing == n {
			over = time.After(time.Until(leader.at.Add(term)))
		}
		select {
		case line := <-lines:
			switch {
			case line.what == "stands":
				standing++
				leader.at = time.Now() // start timing the term once all candidates have started
			case leader.who > 0:
				return fmt.Errorf("candidate %d leads, and candidate %d does too", leader.who, line.who)
			case !withoutLock && line.token <= leader.token:
				return fmt.Errorf("token %d does not exceed %d, the last leader's", line.token, leader.token)
			default:
				tell(line, killed)
				leader = line
			}
		case <-over:
			fmt.Printf("candidate %d is killed\n", leader.who)
			killed = time.Now()
			_ = candidates[leader.who].Process.Kill()
			_ = candidates[leader.who].Wait()
			delete(candidates, leader.who)
			leader.who = 0
			ended++
		case <-time.After(patience):
			return fmt.Errorf("no leader was elected within %s: is an agent running? (make run)", patience)
		}
	}
	return nil
}

func tell(line said, killed time.Time) {
	if killed.IsZero() {
		fmt.Printf("candidate %d leads with token %d\n", line.who, line.token)
		return
	}
	fmt.Printf("candidate %d leads with token %d, %s after the kill\n",
		line.who, line.token, line.at.Sub(killed).Round(100*time.Microsecond))
}

// start runs this program as candidate i, and passes on the lines that it prints.
func start(i int, withoutLock bool, lines chan<- said) (*exec.Cmd, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	c := exec.Command(self, "--stand", fmt.Sprint(i), fmt.Sprintf("--without-lock=%t", withoutLock))
	c.Stderr = os.Stderr
	// Nothing is written to this pipe. It closes when this process ends, and the
	// candidate then ends too.
	if _, err := c.StdinPipe(); err != nil {
		return nil, err
	}
	out, err := c.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := c.Start(); err != nil {
		return nil, err
	}
	go func() {
		for in := bufio.NewScanner(out); in.Scan(); {
			line := said{who: i, at: time.Now()}
			_, _ = fmt.Sscan(in.Text(), &line.what, &line.token)
			lines <- line
		}
	}()
	return c, nil
}
