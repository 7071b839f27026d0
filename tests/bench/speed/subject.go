package main

import (
	"context"
	"slices"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/sdk/go/election"
	"github.com/raftlock/raftlock/tests/bench/load"
)

// subject is RaftLock's load.Subject.
type subject struct {
	application
	held []*raftlock.Lock // their handles count as the client's memory
}

func openSubject(ctx context.Context, socket string) (load.Subject, error) {
	a, err := connect(ctx, raftlock.WithSocket(socket), raftlock.WithTTL(load.LongTTL))
	if err != nil {
		return nil, err
	}
	return &subject{application: *a}, nil
}

func (s *subject) Hold(ctx context.Context, names []string) error {
	s.held = make([]*raftlock.Lock, len(names))
	return load.Each(len(names), func(i int) (err error) {
		s.held[i], err = s.session.Lock(ctx, names[i])
		return err
	})
}

func (s *subject) Campaign(ctx context.Context, name string) (func(context.Context) error, error) {
	e := election.New(s.client, s.session, name)
	return e.Resign, e.Campaign(ctx, "address")
}

func (s *subject) List(ctx context.Context, prefix string) (int, error) {
	return s.list(ctx, raftlock.Filter{Prefix: prefix})
}

func (s *subject) list(ctx context.Context, f raftlock.Filter) (n int, err error) {
	for _, err := range s.client.Locks(ctx, f) {
		if err != nil {
			return n, err
		}
		n++
	}
	return n, nil
}

func (s *subject) Watch(ctx context.Context, prefix string, step func()) error {
	return s.watch(ctx, raftlock.WatchFilter{Prefix: prefix}, step, raftlock.Current, raftlock.Freed)
}

// watch calls step for each change of these kinds.
func (s *subject) watch(ctx context.Context, f raftlock.WatchFilter, step func(), kinds ...raftlock.What) error {
	for change, err := range s.client.Watch(ctx, f) {
		if err != nil {
			return err
		}
		if slices.Contains(kinds, change.What) {
			step()
		}
	}
	return nil
}
