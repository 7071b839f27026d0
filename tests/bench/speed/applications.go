package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/bench/load"
)

// closeTimeout is how long closing a session may take.
const closeTimeout = 30 * time.Second

// raftlockProgram is the driver for agents. The servers are their sockets.
var raftlockProgram = load.Program{Leader: leaderOf, Open: openApplication, OpenPlain: openPlain}

// leaderOf asks every agent. It returns the leader once all agents know it, and all but the forwarder vote.
func leaderOf(ctx context.Context, sockets []string) (leader string, term uint64, err error) {
	for i, socket := range sockets {
		s, err := statusOf(ctx, socket)
		if err != nil {
			return "", 0, fmt.Errorf("status at %s: %w", socket, err)
		}
		voters := 0
		for _, n := range s.Nodes {
			if n.Role == "voter" {
				voters++
			}
		}
		if voters != len(sockets)-1 || !s.HasQuorum || i > 0 && (s.LeaderName != leader || s.Term != term) {
			return "", s.Term, nil
		}
		leader, term = s.LeaderName, s.Term
	}
	return leader, term, nil
}

func statusOf(ctx context.Context, socket string) (raftlock.Status, error) {
	c, err := raftlock.NewClient(raftlock.WithSocket(socket))
	if err != nil {
		return raftlock.Status{}, err
	}
	s, err := c.Status(ctx)
	return s, errors.Join(err, c.Close())
}

// application is a program with one session, at the agent of its host.
type application struct {
	client  *raftlock.Client
	session *raftlock.Session
}

func openApplication(ctx context.Context, sockets []string, n int) (load.Application, error) {
	return connect(ctx, raftlock.WithSocket(sockets[n%len(sockets)]))
}

func connect(ctx context.Context, opts ...raftlock.Option) (*application, error) {
	c, err := raftlock.NewClient(opts...)
	if err != nil {
		return nil, err
	}
	s, err := c.Session(ctx, raftlock.WithGrace(0))
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return &application{client: c, session: s}, nil
}

func (a *application) Lock(ctx context.Context, name string) (func(context.Context) error, error) {
	l, err := a.session.Lock(ctx, name)
	if err != nil {
		return nil, err
	}
	return l.Unlock, nil
}

func (a *application) LockAndStartUnlock(ctx context.Context, name string) error {
	l, err := a.session.Lock(ctx, name)
	if err == nil {
		l.StartUnlock()
	}
	return err
}

func (a *application) Read(ctx context.Context, name string, stale bool) error {
	var how []raftlock.ReadOption
	if stale {
		how = append(how, raftlock.Stale())
	}
	_, err := a.client.Get(ctx, name, how...)
	return err
}

func (a *application) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout) // a cleanup, bounded
	defer cancel()
	return errors.Join(a.session.Close(ctx), a.client.Close())
}

// plainApplication is a program that takes its locks without a session.
type plainApplication struct{ application }

func openPlain(_ context.Context, sockets []string, n int) (load.Application, error) {
	c, err := raftlock.NewClient(raftlock.WithSocket(sockets[n%len(sockets)]))
	return &plainApplication{application{client: c}}, err
}

func (a *plainApplication) Lock(ctx context.Context, name string) (func(context.Context) error, error) {
	l, err := a.client.Acquire(ctx, raftlock.PlainAcquire{Lock: name, TTL: time.Minute, Wait: time.Minute})
	return func(ctx context.Context) error {
		_, err := a.client.Release(ctx, raftlock.PlainRelease{Lock: name, Owner: l.Owner, Token: l.Token})
		return err
	}, err
}

func (a *plainApplication) Close() error { return a.client.Close() }
