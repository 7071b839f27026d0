package contract

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/sdk/go/election"
	"github.com/raftlock/raftlock/sdk/go/locker"
)

// waiterPriority is the priority of all waiters' direct calls.
const waiterPriority = 3

// goChecks has the errors that tell what kind of failure a call had.
var goChecks = map[string]error{
	"busy": raftlock.ErrBusy, "unavailable": raftlock.ErrUnavailable, "lost": raftlock.ErrLost, "drained": raftlock.ErrDrained,
}

// goWaiter is also compiled with the clients of releases, so this file uses no other file of the package.
func goWaiter(ttl time.Duration) {
	clients, returning := map[string]*raftlock.Client{}, make(chan struct{})
	letReturn := sync.OnceFunc(func() { close(returning) })
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		name, limit, isCall := strings.Cut(in.Text(), " ")
		if !isCall {
			letReturn()
			continue
		}
		if clients[name] == nil {
			clients[name], _ = raftlock.NewClient(raftlock.WithTTL(ttl))
		}
		client := clients[name]
		go func() {
			ctx := context.Background()
			if limit != "0" {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, fromMillis(limit))
				defer cancel()
			}
			err := goCall(ctx, client, ttl, name, func() {
				fmt.Println("start", name)
				<-returning
			})
			if e, ok := errors.AsType[*raftlock.Error](err); ok && errors.Is(err, context.DeadlineExceeded) {
				fmt.Println("timeout", name, goTimeoutKind(e), err)
			}
			if err != nil {
				fmt.Println("checks", name, goPassedChecks(err))
			}
			fmt.Println("ended", name, goOutcome(err))
		}()
	}
}

func goPassedChecks(err error) (passed string) {
	for check, target := range goChecks {
		if errors.Is(err, target) {
			passed += check + " "
		}
	}
	return passed
}

func goTimeoutKind(e *raftlock.Error) string {
	if e.Queued {
		return "queued"
	}
	return "unanswered"
}

func goOutcome(err error) any {
	switch {
	case err == nil:
		return "ok"
	case errors.Is(err, context.DeadlineExceeded):
		return "timeout"
	case errors.Is(err, raftlock.ErrSessionEnded), errors.Is(err, raftlock.ErrExpired):
		return "session ended"
	case errors.Is(err, raftlock.ErrLost):
		return "lost"
	}
	return err
}

func goCall(ctx context.Context, client *raftlock.Client, ttl time.Duration, name string, work func()) error {
	if strings.HasSuffix(name, "-loop") {
		return goLoop(ctx, client, name)
	}
	call, outer, nested := strings.Cut(name, "-in-")
	if nested {
		holder := client
		if outer == "other" {
			holder, _ = raftlock.NewClient(raftlock.WithTTL(ttl))
		}
		if _, err := holder.Lock(ctx, "outer/"+name); err != nil {
			return err
		}
	}
	under := func(lock interface{ Unlock(context.Context) error }, err error) error {
		if err != nil {
			return err
		}
		work()
		return lock.Unlock(ctx)
	}
	lead := func(session *raftlock.Session) error {
		led := errors.New("one term is enough")
		running, stop := context.WithCancel(ctx)
		defer stop()
		err := election.New(client, session, name).Run(running, "", func(context.Context, *raftlock.Lock) error {
			work()
			stop()
			return led
		})
		if err == led {
			return nil
		}
		return err
	}
	priority, metadata := raftlock.WithPriority(waiterPriority), raftlock.WithMetadata(map[string]string{"command": name})
	if nested {
		priority = raftlock.WithPriority(0)
	}
	step := func(context.Context, *raftlock.Lock) error {
		work()
		return nil
	}
	switch call {
	case "Do":
		return client.Do(ctx, name, step, priority, metadata)
	case "periodic-TryDo":
		_, err := client.TryDo(ctx, name, step, raftlock.WithHoldAtLeast(ttl))
		return err
	case "periodic":
		return under(client.TryLock(ctx, name, raftlock.WithHoldAtLeast(ttl)))
	case "Lock":
		return under(client.Lock(ctx, name, priority, metadata))
	case "RLock":
		return under(client.RLock(ctx, name, priority, metadata))
	case "permit":
		return under(client.Lock(ctx, name, priority, metadata, raftlock.WithPermits(2)))
	case "LockAgain":
		return under(client.LockAgain(ctx, name, priority, metadata))
	case "LockAll":
		return under(client.LockAll(ctx, []string{"1/" + name, name}, priority, metadata))
	case "TryLock":
		return under(client.TryLock(ctx, name))
	case "Run":
		return lead(nil)
	case "Campaign":
		e := election.New(client, nil, name)
		if err := e.Campaign(ctx, ""); err != nil {
			return err
		}
		return under(e.Term(), nil)
	case "Named":
		named := locker.NewNamed(client)
		if err := named.Lock(ctx, name); err != nil {
			return err
		}
		work()
		return named.Unlock(ctx, name)
	case "Locker":
		mutex := locker.ForClient(client, name, func(error) {})
		mutex.Lock()
		defer mutex.Unlock()
		work()
		return nil
	}
	session, err := client.Session(ctx)
	if err != nil {
		return err
	}
	if call == "RunInSession" {
		return lead(session)
	}
	return under(session.Lock(ctx, name))
}

func goLoop(ctx context.Context, client *raftlock.Client, name string) error {
	workUntilLost := func(token func() (uint64, error)) {
		fmt.Println("start", name)
		for _, err := token(); err == nil; _, err = token() {
			time.Sleep(100 * time.Millisecond)
		}
	}
	var token func() (uint64, error)
	switch name {
	case "Campaign-loop":
		e := election.New(client, nil, name)
		if err := e.Campaign(ctx, ""); err != nil {
			return err
		}
		workUntilLost(e.Term().Token)
		if err := e.Campaign(ctx, ""); err != nil {
			return err
		}
		token = e.Term().Token
	case "Named-loop":
		named := locker.NewNamed(client)
		token = func() (uint64, error) { return named.Token(name) }
		if err := named.Lock(ctx, name); err != nil {
			return err
		}
		workUntilLost(token)
		_ = named.Unlock(ctx, name) // it reports the loss
		if err := named.Lock(ctx, name); err != nil {
			return err
		}
	case "Locker-loop":
		mutex := locker.ForClient(client, name, func(error) {})
		token = mutex.Token
		mutex.Lock()
		workUntilLost(token)
		mutex.Unlock()
		mutex.Lock()
	case "Run-loop":
		terms, enough := 0, errors.New("two terms are enough")
		err := election.New(client, nil, name).Run(ctx, "", func(_ context.Context, term *raftlock.Lock) error {
			if terms++; terms > 1 {
				return enough
			}
			workUntilLost(term.Token)
			return nil
		})
		if errors.Is(err, enough) {
			return nil
		}
		return fmt.Errorf("the election ended after %d terms: %w", terms, err)
	}
	_, err := token()
	return err
}

func fromMillis(text string) time.Duration {
	d, err := time.ParseDuration(text + "ms")
	if err != nil {
		panic(err)
	}
	return d
}
