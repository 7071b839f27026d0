package leaks

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/sdk/go/election"
	"github.com/raftlock/raftlock/sdk/go/locker"
)

// asGoWorker is the argument that makes this test binary the worker for Go.
const asGoWorker = "go-worker"

var goWays = map[string]func(*goCaller, context.Context, string) error{
	"granted": (*goCaller).granted, "refused": (*goCaller).refused, "timeout": (*goCaller).timeout, "cancelled": (*goCaller).cancelled,
	"hold": (*goCaller).hold, "revoked": (*goCaller).revoked, "lost": (*goCaller).lost,
	"overdue": (*goCaller).overdue, "failing": (*goCaller).failing, "elect": (*goCaller).elect,
	"closed": (*goCaller).closed, "read": (*goCaller).read, "several": (*goCaller).several, "plain": (*goCaller).plain,
	"watch": (*goCaller).watch, "locker": (*goCaller).locker, "named": (*goCaller).named,
	"release": (*goCaller).release, "queue": (*goCaller).queue, "share": (*goCaller).share,
}

func serveGo() {
	// Like an application's context, this one keeps whatever is derived from it and not cancelled.
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	callers := map[string]*goCaller{}
	var caller *goCaller
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		line, answer := lines.Text(), "ok"
		switch words := strings.Fields(line); words[0] {
		case "use":
			if callers[line] == nil {
				callers[line] = newGoCaller(words[1], time.Duration(number(words[2]))*time.Millisecond)
			}
			caller = callers[line]
		case "measure":
			answer += " " + measureGo()
		default:
			way, each := goWays[words[0]], number(words[3])
			err := sideBySide(number(words[2]), func(lane int) (err error) {
				for i := 0; i < each && err == nil; i++ {
					err = way(caller, ctx, fmt.Sprint(words[1], lane*each+i))
				}
				return err
			})
			if err != nil {
				answer = fmt.Sprintf("failed %q", err)
			}
		}
		fmt.Println(answer)
	}
}

func number(word string) int {
	n, err := strconv.Atoi(word)
	if err != nil {
		log.Fatal(err)
	}
	return n
}

// Go does not count its timers, but they are a part of the heap.
func measureGo() string {
	runtime.GC()
	runtime.GC() // the second one empties the pools
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	threads, _ := runtime.ThreadCreateProfile(nil)
	return fmt.Sprintf(`{"heap": %d, "goroutines": %d, "threads": %d}`, m.HeapAlloc, runtime.NumGoroutine(), threads)
}

// A goCaller has a method for each way.
type goCaller struct {
	options []raftlock.Option
	client  *raftlock.Client
	byName  *locker.Named
	held    sync.Map // from name to *raftlock.Lock
}

func newGoCaller(socket string, ttl time.Duration) *goCaller {
	options := []raftlock.Option{raftlock.WithSocket(socket), raftlock.WithTTL(ttl)}
	client, err := raftlock.NewClient(options...)
	if err != nil {
		log.Fatal(err)
	}
	return &goCaller{options: options, client: client, byName: locker.NewNamed(client)}
}

func expect(got, want error) error {
	if !errors.Is(got, want) {
		return fmt.Errorf("got %v, want %v", got, want)
	}
	return nil
}

func (c *goCaller) granted(ctx context.Context, name string) error {
	lock, err := c.client.Lock(ctx, name, raftlock.WithHoldAtMost(time.Hour))
	if err != nil {
		return err
	}
	return lock.Unlock(ctx)
}

func (c *goCaller) refused(ctx context.Context, name string) error {
	_, err := c.client.TryLock(ctx, name)
	return expect(err, raftlock.ErrHeld)
}

func (c *goCaller) timeout(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, moment)
	defer cancel()
	_, err := c.client.Lock(ctx, name)
	return expect(err, context.DeadlineExceeded)
}

// The wait goes through an adapter that keeps a record for each name.
func (c *goCaller) cancelled(ctx context.Context, name string) error {
	ctx, cancel := context.WithCancel(ctx)
	time.AfterFunc(moment, cancel)
	return expect(c.byName.Lock(ctx, name), context.Canceled)
}

func (c *goCaller) hold(ctx context.Context, name string) error {
	lock, err := c.client.Lock(ctx, name)
	if err == nil {
		c.held.Store(name, lock)
	}
	return err
}

func (c *goCaller) release(ctx context.Context, name string) error {
	held, _ := c.held.LoadAndDelete(name)
	return held.(*raftlock.Lock).Unlock(ctx)
}

func (c *goCaller) queue(ctx context.Context, name string) error {
	return c.granted(ctx, path.Dir(name))
}

func (c *goCaller) share(ctx context.Context, name string) error {
	lock, err := c.client.RLock(ctx, path.Dir(name))
	if err == nil {
		c.held.Store(name, lock)
	}
	return err
}

func (c *goCaller) revoked(ctx context.Context, name string) error {
	return c.unlockAfter(ctx, name, (*raftlock.Lock).Revoked)
}

func (c *goCaller) lost(ctx context.Context, name string) error {
	return expect(c.unlockAfter(ctx, name, (*raftlock.Lock).Lost), raftlock.ErrLost)
}

func (c *goCaller) unlockAfter(ctx context.Context, name string, event func(*raftlock.Lock) <-chan struct{}) error {
	held, ok := c.held.LoadAndDelete(name)
	if !ok {
		return raftlock.ErrNotHeld
	}
	lock := held.(*raftlock.Lock)
	<-event(lock)
	return lock.Unlock(ctx)
}

func (c *goCaller) overdue(ctx context.Context, name string) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	err := election.New(c.client, nil, name).WithHoldAtMost(moment).Run(ctx, "", func(term context.Context, _ *raftlock.Lock) error {
		<-term.Done()
		stop()
		return nil
	})
	return expect(err, context.Canceled)
}

func (c *goCaller) failing(ctx context.Context, name string) error {
	broken := errors.New("broken step")
	return expect(election.New(c.client, nil, name).Run(ctx, "", func(context.Context, *raftlock.Lock) error { return broken }), broken)
}

func (c *goCaller) elect(ctx context.Context, name string) error {
	go func() {
		log.Fatal(election.New(c.client, nil, name).Run(ctx, "", func(context.Context, *raftlock.Lock) error { return nil }))
	}()
	return nil
}

func (c *goCaller) closed(ctx context.Context, name string) error {
	client, err := raftlock.NewClient(append(c.options, raftlock.WithGrace(time.Millisecond))...)
	if err != nil {
		return err
	}
	_, err = client.Lock(ctx, name)
	return errors.Join(err, client.Close())
}

func (c *goCaller) read(ctx context.Context, name string) error {
	_, err := c.client.Get(ctx, name)
	return err
}

func (c *goCaller) several(ctx context.Context, name string) error {
	locks, err := c.client.LockAll(ctx, []string{name + "a", name + "b"})
	if err != nil {
		return err
	}
	return errors.Join(locks.Context().Err(), locks[0].Downgrade(ctx), locks.Unlock(ctx))
}

func (c *goCaller) plain(ctx context.Context, name string) error {
	lock, err := c.client.Acquire(ctx, raftlock.PlainAcquire{Lock: name, Owner: name, TTL: longTTL})
	if err == nil {
		_, err = c.client.Release(ctx, raftlock.PlainRelease{Lock: name, Owner: name, Token: lock.Token})
	}
	return err
}

func (c *goCaller) watch(ctx context.Context, name string) error {
	for _, err := range c.client.Watch(ctx, raftlock.WatchFilter{Prefix: name}) {
		return err
	}
	return errors.New("the watch ended without a change")
}

func (c *goCaller) locker(_ context.Context, name string) error {
	mutex := locker.ForClient(c.client, name, func(err error) { log.Fatal(err) })
	mutex.Lock()
	defer mutex.Unlock()
	_, err := mutex.Token()
	return err
}

func (c *goCaller) named(ctx context.Context, name string) error {
	return errors.Join(c.byName.Lock(ctx, name), c.byName.Unlock(ctx, name))
}
