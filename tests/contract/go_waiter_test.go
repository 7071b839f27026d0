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
			fmt.Println("ended", name, goOutcome(goCall(ctx, client, ttl, name, func() {
				fmt.Println("start", name)
				<-returning
			})))
		}()
	}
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
	switch call {
	case "Lock":
		return under(client.Lock(ctx, name))
	case "RLock":
		return under(client.RLock(ctx, name))
	case "permit":
		return under(client.Lock(ctx, name, raftlock.WithPermits(2)))
	case "LockAgain":
		return under(client.LockAgain(ctx, name))
	case "LockAll":
		return under(client.LockAll(ctx, []string{"1/" + name, name}))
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

func fromMillis(text string) time.Duration {
	d, err := time.ParseDuration(text + "ms")
	if err != nil {
		panic(err)
	}
	return d
}
