package raftlock_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

func write(_ context.Context, token uint64) error {
	fmt.Println("written with token", token)
	return nil
}

// The lock protects some work. The work sends its token to the store, so that the store
// can refuse late writes.
func Example() {
	client, err := raftlock.NewClient() // one client is enough for the whole process
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	err = client.Do(context.Background(), "nightly-report", func(ctx context.Context, lock *raftlock.Lock) error {
		token, err := lock.Token()
		if err != nil {
			return err // the lock was lost in the meantime
		}
		return write(ctx, token) // ctx ends when the lock is lost
	}, raftlock.WithWaitAtMost(30*time.Second))
	if err != nil {
		log.Print(err)
	}
}

// Cron starts this job on every host at midnight, and one host runs it.
func ExampleClient_TryDo() {
	client, err := raftlock.NewClient(raftlock.StandIn()) // an application leaves this option out
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	ran, err := client.TryDo(context.Background(), "midnight-report", func(ctx context.Context, lock *raftlock.Lock) error {
		token, err := lock.Token()
		if err != nil {
			return err
		}
		return write(ctx, token)
	}, raftlock.WithHoldAtLeast(5*time.Minute))
	fmt.Println(ran, err)
	// Output:
	// written with token 1
	// true <nil>
}

// A handle is for work that does not fit into one function.
func ExampleClient_Lock() {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second) // it limits only the wait
	defer cancel()
	client, err := raftlock.NewClient()
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	lock, err := client.Lock(ctx, "import")
	if err != nil {
		log.Print(err)
		return
	}
	defer func() {
		if err := lock.Unlock(ctx); err != nil {
			log.Print(err) // the lock may have been lost during the work
		}
	}()

	token, err := lock.Token()
	if err == nil {
		err = write(lock.Context(), token) // the context ends when the lock is lost
	}
	if err != nil {
		log.Print(err)
	}
}

// TryLock does not wait. If somebody else holds the lock, it returns ErrBusy at once.
func ExampleSession_TryLock() {
	ctx := context.Background()
	session, err := raftlock.NewSession(ctx, raftlock.WithTTL(5*time.Second))
	if err != nil {
		log.Fatal(err)
	}
	defer session.Close(ctx)

	lock, err := session.TryLock(ctx, "resize-disk")
	if errors.Is(err, raftlock.ErrBusy) {
		fmt.Println("somebody else is at it")
		return
	}
	if err != nil {
		log.Print(err)
		return
	}
	defer func() {
		if err := lock.Unlock(ctx); err != nil {
			log.Print(err) // the lock may have been lost during the work
		}
	}()
	fmt.Println("it is ours")
}
