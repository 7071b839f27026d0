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
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	client, err := raftlock.NewClient() // one client is enough for the whole process
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	lock, err := client.Lock(ctx, "nightly-report")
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
	if err != nil {
		log.Print(err) // the lock was lost in the meantime
		return
	}
	if err := write(lock.Context(), token); err != nil { // the context ends when the lock is lost
		log.Print(err)
	}
}

// The work stops when the lock is lost, and also when the caller's context ends.
func ExampleLock_Context() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute) // or that of a request or an errgroup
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

	work, stop := context.WithCancelCause(lock.Context())
	defer stop(nil)
	defer context.AfterFunc(ctx, func() { stop(context.Cause(ctx)) })()

	token, err := lock.Token()
	if err == nil {
		err = write(work, token)
	}
	if err != nil {
		log.Print(err)
	}
}

// TryLock does not wait. If somebody else holds the lock, it returns ErrHeld at once.
func ExampleSession_TryLock() {
	ctx := context.Background()
	session, err := raftlock.NewSession(ctx, raftlock.WithTTL(5*time.Second))
	if err != nil {
		log.Fatal(err)
	}
	defer session.Close(ctx)

	lock, err := session.TryLock(ctx, "resize-disk")
	if errors.Is(err, raftlock.ErrHeld) {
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
