package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/raftlock/raftlock/tests/bench/load"
)

// measureFeature runs a load.Trial against etcd, in turns with others. What it opens ends with the process.
func measureFeature(request string, in io.Reader, out io.Writer) error {
	t := &load.Trial{Ctx: context.Background(), Open: openSubject}
	if err := json.Unmarshal([]byte(request), t); err != nil {
		return err
	}
	return t.TakeTurns(in, out, func() {
		if t.Client = os.Getpid(); t.Connect() {
			t.AfterCommands = func() error { return t.App.(*application).endOtherLeases(t.Ctx) }
			load.Features[t.Feature](t)
			t.Repeat(load.CostBeside, 1, t.Unrelated)
		}
	})
}

func openSubject(_ context.Context, server string) (load.Subject, error) {
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{server}})
	if err != nil {
		return nil, err
	}
	s, err := concurrency.NewSession(c, concurrency.WithTTL(int(load.LongTTL.Seconds())))
	return &application{client: c, session: s}, err
}

// endOtherLeases revokes the leases that "etcdctl lock" leaves behind. They would expire ten seconds later, in another row's turn.
func (a *application) endOtherLeases(ctx context.Context) error {
	all, err := a.client.Leases(ctx)
	if err != nil {
		return err
	}
	for _, l := range all.Leases {
		if l.ID != a.session.Lease() {
			_, _ = a.client.Revoke(ctx, l.ID) // it fails if the lease has just expired
		}
	}
	return nil
}

// Hold writes the keys that held mutexes have. To save time, it writes a hundred in a transaction.
func (a *application) Hold(ctx context.Context, names []string) error {
	for some := range slices.Chunk(names, 100) {
		var puts []clientv3.Op
		for _, name := range some {
			puts = append(puts, clientv3.OpPut(fmt.Sprintf("%s/%x", name, a.session.Lease()), "", clientv3.WithLease(a.session.Lease())))
		}
		if _, err := a.client.Txn(ctx).Then(puts...).Commit(); err != nil {
			return err
		}
	}
	return nil
}

func (a *application) Campaign(ctx context.Context, name string) (func(context.Context) error, error) {
	e := concurrency.NewElection(a.session, name)
	return e.Resign, e.Campaign(ctx, "address")
}

func (a *application) List(ctx context.Context, prefix string) (int, error) {
	answer, err := a.client.Get(ctx, prefix, clientv3.WithPrefix())
	if err != nil {
		return 0, err
	}
	return len(answer.Kvs), nil
}

func (a *application) Watch(ctx context.Context, prefix string, step func()) error {
	held, err := a.client.Get(ctx, prefix, clientv3.WithPrefix())
	if err != nil {
		return err
	}
	for answer := range a.client.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithCreatedNotify(), clientv3.WithRev(held.Header.Revision+1)) {
		if answer.Created || slices.ContainsFunc(answer.Events, func(e *clientv3.Event) bool { return e.Type == clientv3.EventTypeDelete }) {
			step()
		}
	}
	return ctx.Err()
}
