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

	"github.com/raftlock/raftlock/bench/load"
)

// connections is how many an application has to each server: one for each of its workers.
const connections = 16

// redlockProgram is the driver for Redlock. The servers are the addresses of independent Redis servers.
var redlockProgram = load.Program{Leader: firstIfAllAnswer, Open: openRedlock}

// firstIfAllAnswer names the first server as the leader once all servers answer. Redlock has no leader, but
// bench/speed takes a cluster without one as not ready.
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

func openRedlock(ctx context.Context, addresses []string, _ int) (load.Application, error) {
	a := &redlockApplication{}
	var pools []redsyncpool.Pool
	for _, address := range addresses {
		c := redis.NewClient(&redis.Options{Addr: address, PoolSize: connections})
		a.clients, pools = append(a.clients, c), append(pools, goredis.NewPool(c))
		if err := fillPool(ctx, c); err != nil {
			return nil, errors.Join(err, a.Close())
		}
	}
	a.locks = redsync.New(pools...)
	return a, nil
}

// fillPool opens all connections that a client may have. It would open them when its workers first need them, and a
// short measurement would then count mostly that.
func fillPool(ctx context.Context, c *redis.Client) error {
	for range connections {
		conn := c.Conn()
		defer conn.Close() // returns it to the pool
		if err := conn.Ping(ctx).Err(); err != nil {
			return err
		}
	}
	return nil
}

// Lock tries until it has the lock. By default, redsync would give up after about five seconds.
func (a *redlockApplication) Lock(ctx context.Context, name string) (func(context.Context) error, error) {
	m := a.locks.NewMutex(name, redsync.WithExpiry(ttlSeconds*time.Second), redsync.WithTries(math.MaxInt))
	if err := m.LockContext(ctx); err != nil {
		return nil, err
	}
	return func(ctx context.Context) error {
		if released, err := m.UnlockContext(ctx); !released {
			return errors.Join(fmt.Errorf("release %s: no majority of the servers did", name), err)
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
