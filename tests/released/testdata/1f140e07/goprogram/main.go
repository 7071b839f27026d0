// Command goprogram was written for release 1f140e07, and has to compile and pass
// with every later one. Do not change it. It uses what that release added.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"sync"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/sdk/go/election"
	"github.com/raftlock/raftlock/sdk/go/locker"
)

func must(err error) {
	if err != nil {
		_ = log.Output(2, err.Error())
		os.Exit(1)
	}
}

func check(is bool, what string, got ...any) {
	if !is {
		_ = log.Output(2, fmt.Sprintln(append([]any{what}, got...)...))
		os.Exit(1)
	}
}

func main() {
	log.SetFlags(log.Lshortfile)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	client, err := raftlock.NewClient(raftlock.WithTTL(30 * time.Second))
	must(err)
	a, err := client.Session(ctx)
	must(err)
	b, err := client.Session(ctx)
	must(err)
	kinds(ctx, client, a, b)
	several(ctx, a, b)
	holders(ctx, client, a)
	recipes(ctx, client, a, b)
	must(errors.Join(a.Close(ctx), b.Close(ctx), client.Close()))
	fmt.Println("passed")
}

func kinds(ctx context.Context, client *raftlock.Client, a, b *raftlock.Session) {
	first, err := a.RLock(ctx, "go2/read")
	must(err)
	second, err := b.TryRLock(ctx, "go2/read")
	must(err)
	check(errors.Is(first.Upgrade(ctx), raftlock.ErrHeld) && first.Shared(), "an upgrade beside a reader")
	must(second.Unlock(ctx))
	must(first.Upgrade(ctx))
	check(!first.Shared(), "an upgrade alone")
	must(first.Downgrade(ctx))
	first.StartUnlock()
	check(!first.Valid(), "valid after StartUnlock")

	options := []raftlock.LockOption{raftlock.WithPermits(2), raftlock.WithHoldAtMost(time.Hour)}
	for want, s := range []*raftlock.Session{a, b} {
		permit, err := s.Lock(ctx, "go2/permits", options...)
		must(err)
		check(permit.Permit() == want, "permit", permit.Permit())
	}
	_, err = a.TryLock(ctx, "go2/permits", options...)
	check(errors.Is(err, raftlock.ErrHeld), "a third permit", err)

	job, err := a.TryLock(ctx, "go2/job", raftlock.WithHoldAtLeast(time.Hour))
	must(err)
	job.Discard()
	job, err = b.Lock(ctx, "go2/job", raftlock.WithHoldAtLeast(time.Hour))
	must(err)
	must(job.Unlock(ctx))
	info, err := client.Get(ctx, "go2/job")
	check(err == nil && info.Kept > 0, "a kept lock", info, err)

	plain, err := client.Acquire(ctx, raftlock.PlainAcquire{Lock: "go2/plain", Owner: "me", TTL: time.Minute, Shared: true})
	check(err == nil && plain.Valid(), "a shared plain lock", plain, err)
}

func several(ctx context.Context, a, b *raftlock.Session) {
	all, err := a.LockAll(ctx, []string{"go2/y", "go2/x"}, raftlock.WithPriority(1))
	check(err == nil && len(all) == 2 && all.Valid() && all.Context().Err() == nil, "LockAll", all, err)
	_, err = b.TryLock(ctx, "go2/x")
	check(errors.Is(err, raftlock.ErrHeld), "one of them", err)
	must(all.Unlock(ctx))

	outer, err := a.Lock(ctx, "go2/x")
	must(err)
	inner, err := a.LockAgain(outer.Context(), "go2/x")
	must(err)
	must(inner.Unlock(ctx))
	check(outer.Valid(), "the outer hold ended with the inner one")
	must(outer.Unlock(ctx))
}

func holders(ctx context.Context, client *raftlock.Client, a *raftlock.Session) {
	lock, err := a.Lock(ctx, "go2/asked")
	must(err)
	token, err := lock.Token()
	must(err)
	must(lock.Describe(ctx, map[string]string{"step": "2"}))
	info, err := client.Get(ctx, "go2/asked", raftlock.WithPeople())
	check(err == nil && len(info.HeldBy) == 1 && info.HeldBy[0].Token == token && info.Metadata["step"] == "2", "the holder", info, err)
	holds, err := client.CheckToken(ctx, "go2/asked", token)
	check(err == nil && holds, "CheckToken", err)
	asked, err := client.AskRelease(ctx, "go2/asked", "deploy")
	check(err == nil && asked, "AskRelease", err)
	<-lock.Asked()
	check(lock.Wanted().Why == "deploy", "Wanted", lock.Wanted())

	var seen []string
	for change, err := range client.Watch(ctx, raftlock.WatchFilter{Prefix: "go2/asked"}) {
		must(err)
		if seen = append(seen, string(change.What)); change.What == "current" {
			must(lock.Unlock(ctx))
		} else if change.What == "freed" {
			break
		}
	}
	check(fmt.Sprint(seen) == "[taken current freed]", "Watch", seen)
}

func recipes(ctx context.Context, client *raftlock.Client, a, b *raftlock.Session) {
	leader, follower := election.New(client, a, "go2/election"), election.New(client, b, "go2/election")
	for range 2 {
		must(leader.Campaign(ctx, "one"))
		must(leader.Proclaim(ctx, "two"))
		token, err := leader.Token()
		must(err)
		who, err := follower.Leader(ctx)
		check(err == nil && who.Value == "two" && who.Token == token && leader.Leads() && !follower.Leads(), "the leader", who, err)
		must(leader.Resign(ctx))
	}
	var mutex sync.Locker = locker.New(a, "go2/mutex", must)
	count := 0
	var workers sync.WaitGroup
	for range 3 {
		workers.Go(func() {
			mutex.Lock()
			defer mutex.Unlock()
			count++
		})
	}
	workers.Wait()
	check(count == 3, "count", count)
}
