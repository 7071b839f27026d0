package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/raftlock/raftlock/bench/load"
)

// longTTL keeps renewals out of the figures. It is in seconds.
const longTTL = 3600

// trial measures one of etcd's features as bench/speed measures RaftLock's. What it opens ends with the process.
type trial struct {
	load.Trial
	load.Meter
	ctx     context.Context
	session *concurrency.Session
}

// measureFeature prints the costs for a load.Trial in JSON.
func measureFeature(request string, out io.Writer) error {
	t := &trial{ctx: context.Background()}
	if err := json.Unmarshal([]byte(request), &t.Trial); err != nil {
		return err
	}
	t.Meter = load.Meter{Servers: []int{t.PID}, Client: os.Getpid(), Budget: t.Trial.Budget}
	if t.session = t.connect(); t.Err != nil || !t.OK(load.Times(20, t.lock)) {
		return t.Err
	}
	switch t.Feature {
	case "locks":
		t.fill()
		t.Repeat(load.CostLock, 1, t.lock)
	case "waits":
		t.ring(load.CostHandOff, waitTurn)
	case "elections":
		t.ring(load.CostTerm, leadTurn)
	case "reads":
		t.reads()
	case "watches":
		t.watches()
	case "cli":
		t.fill()
		run := []string{t.CLI, "--endpoints", t.Server, "lock", "x", "--", "true"}
		t.RepeatCommands(load.CostLock, 1, func() error { return t.Run(t.ctx, run) })
		t.RepeatCommands(load.CostHandOff, 4, func() error { return t.Run(t.ctx, run, run, run, run) })
	default:
		return fmt.Errorf("unknown feature %q", t.Feature)
	}
	return errors.Join(t.Err, json.NewEncoder(out).Encode(t.Costs))
}

func (t *trial) connect() (s *concurrency.Session) {
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{t.Server}})
	if t.OK(err) {
		s, err = concurrency.NewSession(c, concurrency.WithTTL(longTTL))
		t.OK(err)
	}
	return s
}

func (t *trial) lock() error { return lockOnce(t.ctx, t.session, "unrelated", func() {}) }

func lockOnce(ctx context.Context, s *concurrency.Session, name string, step func()) error {
	m := concurrency.NewMutex(s, name)
	if err := m.Lock(ctx); err != nil {
		return err
	}
	step()
	return m.Unlock(ctx)
}

// fill writes the keys that held mutexes have, a hundred in a transaction.
func (t *trial) fill() {
	for names := range slices.Chunk(load.Names(t.Seed, t.Size), 100) {
		var puts []clientv3.Op
		for _, name := range names {
			puts = append(puts, clientv3.OpPut(fmt.Sprintf("%s/%x", name, t.session.Lease()), "", clientv3.WithLease(t.session.Lease())))
		}
		if _, err := t.session.Client().Txn(t.ctx).Then(puts...).Commit(); !t.OK(err) {
			return
		}
	}
}

func (t *trial) ring(what string, turn func(context.Context, *concurrency.Session, func()) error) {
	sessions := make([]*concurrency.Session, t.Size)
	for i := range sessions {
		if sessions[i] = t.connect(); t.Err != nil {
			return
		}
	}
	next, _ := load.Crowd(t.ctx, t.Size, func(ctx context.Context, i int, step func()) (err error) {
		for err == nil {
			err = turn(ctx, sessions[i], step)
		}
		return err
	})
	t.OK(load.Times(50, next)) // meanwhile, all join the queue
	t.Repeat(what, 1, next)
}

func waitTurn(ctx context.Context, s *concurrency.Session, step func()) error {
	return lockOnce(ctx, s, "contested", step)
}

func leadTurn(ctx context.Context, s *concurrency.Session, step func()) error {
	e := concurrency.NewElection(s, "election")
	if err := e.Campaign(ctx, "address"); err != nil {
		return err
	}
	step()
	return e.Resign(ctx)
}

func (t *trial) reads() {
	t.fill()
	names, app, n := load.Names(t.Seed, t.Size), &application{client: t.session.Client()}, 0
	t.Repeat(load.CostRead, 1, func() error { n++; return app.Read(t.ctx, names[n%t.Size], false) })
	t.Repeat(load.CostStale, 1, func() error { n++; return app.Read(t.ctx, names[n%t.Size], true) })
	t.Repeat(load.CostList, t.Size, func() error { _, err := app.client.Get(t.ctx, "held/", clientv3.WithPrefix()); return err })
	command := func(what string, args ...string) {
		t.RepeatCommands(what, t.Size, func() error {
			return t.Run(t.ctx, append([]string{t.CLI, "--endpoints", t.Server, "--command-timeout", "1m"}, args...))
		})
	}
	command(load.CostListCLI, "get", "--prefix", "held/")
	command(load.CostBackup, "snapshot", "save", filepath.Join(t.Dir, "backup"))
	t.Repeat(load.CostScrape, 1, func() error {
		a, err := http.Get(t.Server + "/metrics")
		if err != nil {
			return err
		}
		_, err = io.Copy(io.Discard, a.Body)
		return errors.Join(err, a.Body.Close())
	})
}

func (t *trial) watches() {
	watch := func(prefix func(i int) string) (all func() error, stop func()) {
		next, stop := load.Crowd(t.ctx, t.Size, func(ctx context.Context, i int, step func()) error {
			for answer := range t.session.Client().Watch(ctx, prefix(i), clientv3.WithPrefix(), clientv3.WithCreatedNotify()) {
				if answer.Created || slices.ContainsFunc(answer.Events, func(e *clientv3.Event) bool { return e.Type == clientv3.EventTypeDelete }) {
					step()
				}
			}
			return nil
		})
		return func() error { return load.Times(t.Size, next) }, stop
	}
	names := load.Names(t.Seed, t.Size)
	all, stop := watch(func(i int) string { return names[i] + "/" })
	t.Once(load.CostWatch, t.Size, all)
	t.Repeat(load.CostBeside, 1, t.lock)
	stop()
	all, _ = watch(func(int) string { return "watched/" })
	t.OK(all())
	t.Repeat(load.CostDelivery, 2*t.Size, func() error {
		if err := lockOnce(t.ctx, t.session, "watched/lock", func() {}); err != nil {
			return err
		}
		return all()
	})
}
