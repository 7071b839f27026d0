package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/go-redsync/redsync/v4"
	redsyncpool "github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"

	"github.com/raftlock/raftlock/tests/bench/load"
)

// redlockProgram is the driver for Redlock. The servers are the addresses of independent Redis servers.
var redlockProgram = load.Program{Leader: firstIfAllAnswer, Open: openRedlock}

// firstIfAllAnswer names the first server as the leader once all servers answer. Redlock has no leader, but
// tests/bench/speed takes a cluster without one as not ready.
func firstIfAllAnswer(ctx context.Context, addresses []string) (string, uint64, error) {
	for _, address := range addresses {
		c := redis.NewClient(&redis.Options{Addr: address})
		if err := errors.Join(c.Ping(ctx).Err(), c.Close()); err != nil {
			return "", 0, fmt.Errorf("ping %s: %w", address, err)
		}
	}
	return addresses[0], 0, nil
}

// redlockApplication is a program with a client for each server.
type redlockApplication struct {
	clients []*redis.Client
	locks   *redsync.Redsync
}

// openRedlock lets go-redis send the commands of several workers together, as RaftLock's SDK does. That is not the default
// of go-redis, and makes many workers about twice as fast.
func openRedlock(ctx context.Context, addresses []string, _ int) (load.Application, error) {
	a := &redlockApplication{}
	var pools []redsyncpool.Pool
	for _, address := range addresses {
		c := redis.NewClient(&redis.Options{Addr: address})
		a.clients = append(a.clients, c)
		pipeline, err := c.AutoPipeline()
		if err == nil {
			err = pipeline.Ping(ctx).Err() // connects before the measurement begins
		}
		if err != nil {
			return nil, errors.Join(err, a.Close())
		}
		pools = append(pools, goredis.NewPool(pipeline))
	}
	a.locks = redsync.New(pools...)
	return a, nil
}

// Lock tries until it has the lock, and waits only for a majority of the servers. By default, redsync would give up after
// about five seconds, and wait for all servers.
func (a *redlockApplication) Lock(ctx context.Context, name string) (func(context.Context) error, error) {
	m := a.locks.NewMutex(name, redsync.WithExpiry(ttlSeconds*time.Second), redsync.WithTries(math.MaxInt), redsync.WithFailFast(true))
	if err := m.LockContext(ctx); err != nil {
		return nil, err
	}
	return func(ctx context.Context) error {
		if released, err := m.UnlockContext(ctx); !released {
			return errors.Join(fmt.Errorf("release %s: fewer than a majority of the servers released it", name), err)
		}
		return nil
	}, nil
}

func (a *redlockApplication) Read(context.Context, string, bool) error { return errors.ErrUnsupported }

func (a *redlockApplication) Close() error {
	var errs []error
	for _, c := range a.clients {
		errs = append(errs, c.Close())
	}
	return errors.Join(errs...)
}
