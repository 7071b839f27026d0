package main

import (
	"context"
	"errors"
	"fmt"
	"sync"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/raftlock/raftlock/tests/bench/load"
)

// ttlSeconds is how long a lease outlives its holder. It is RaftLock's default; that of etcd's sessions is 60 s.
const ttlSeconds = 10

// etcdProgram is the driver for etcd. The servers are its client URLs.
var etcdProgram = load.Program{Leader: leaderOf, Open: openApplication}

// leaderOf asks every server. It returns the leader once all servers know it.
func leaderOf(ctx context.Context, urls []string) (leader string, term uint64, err error) {
	c, err := clientv3.New(clientv3.Config{Endpoints: urls})
	if err != nil {
		return "", 0, err
	}
	defer c.Close()
	known := make(map[uint64]bool)
	for _, u := range urls {
		s, err := c.Status(ctx, u)
		if err != nil {
			return "", 0, fmt.Errorf("status of %s: %w", u, err)
		}
		known[s.Leader] = true
		if s.Leader == s.Header.MemberId {
			leader, term = u, s.RaftTerm
		}
	}
	if len(known) > 1 {
		return "", term, nil
	}
	return leader, term, nil
}

// application is a program with one session. It knows all servers, as etcd's documentation advises, and the client spreads
// the requests over them.
type application struct {
	client *clientv3.Client

	mu      sync.Mutex // guards session
	session *concurrency.Session
}

func openApplication(_ context.Context, urls []string, _ int) (load.Application, error) {
	c, err := clientv3.New(clientv3.Config{Endpoints: urls})
	if err != nil {
		return nil, err
	}
	a := &application{client: c}
	if _, err := a.open(); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return a, nil
}

// open returns the session. If it has ended, a new one takes its place.
func (a *application) open() (*concurrency.Session, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.session != nil {
		select {
		case <-a.session.Done():
		default:
			return a.session, nil
		}
	}
	s, err := concurrency.NewSession(a.client, concurrency.WithTTL(ttlSeconds))
	if err != nil {
		return nil, err
	}
	a.session = s
	return s, nil
}

func (a *application) Lock(ctx context.Context, name string) (func(context.Context) error, error) {
	s, err := a.open()
	if err != nil {
		return nil, err
	}
	m := concurrency.NewMutex(s, name)
	if err := m.Lock(ctx); err != nil {
		return nil, err
	}
	return m.Unlock, nil
}

// Read looks for the oldest key of the lock, which is that of its holder.
func (a *application) Read(ctx context.Context, name string, stale bool) error {
	how := clientv3.WithFirstCreate()
	if stale {
		how = append(how, clientv3.WithSerializable())
	}
	_, err := a.client.Get(ctx, name+"/", how...)
	return err
}

func (a *application) Close() error {
	return errors.Join(a.session.Close(), a.client.Close())
}
