package raftlock_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// open opens a session with a stand-in agent. An application calls raftlock.NewSession(ctx).
func open(ctx context.Context) *raftlock.Session {
	session, err := raftlock.NewSession(ctx, raftlock.StandIn())
	if err != nil {
		log.Fatal(err)
	}
	return session
}

// unlock releases a lock, and reports if it was lost during the work.
func unlock(ctx context.Context, lock interface{ Unlock(context.Context) error }) {
	if err := lock.Unlock(ctx); err != nil {
		log.Print(err)
	}
}

// Many can read a configuration at the same time. Nobody can write it meanwhile.
func ExampleSession_RLock() {
	ctx := context.Background()
	session := open(ctx)
	defer session.Close(ctx)

	reader, err := session.RLock(ctx, "config")
	if err != nil {
		log.Fatal(err)
	}
	defer unlock(ctx, reader)
	another, err := session.RLock(ctx, "config")
	if err != nil {
		log.Fatal(err)
	}
	defer unlock(ctx, another)

	_, err = session.TryLock(ctx, "config") // a writer
	fmt.Println("both read:", reader.Valid() && another.Valid())
	fmt.Println("the writer has to wait:", errors.Is(err, raftlock.ErrBusy))
	// Output:
	// both read: true
	// the writer has to wait: true
}

// A host has two graphics cards. Each job gets one of them for itself.
func ExampleWithPermits() {
	ctx := context.Background()
	session := open(ctx)
	defer session.Close(ctx)

	for range 3 {
		card, err := session.TryLock(ctx, "graphics-card", raftlock.WithPermits(2))
		if errors.Is(err, raftlock.ErrBusy) {
			fmt.Println("all cards are in use")
			return
		}
		if err != nil {
			log.Fatal(err)
		}
		defer unlock(ctx, card)
		fmt.Println("use card", card.Permit())
	}
	// Output:
	// use card 0
	// use card 1
	// all cards are in use
}

// Cron starts this job on every host at midnight. The lock stays taken for five minutes, even if
// the job takes only a second, so one host runs it.
func ExampleWithHoldAtLeast() {
	ctx := context.Background()
	session := open(ctx)
	defer session.Close(ctx)

	lock, err := session.TryLock(ctx, "midnight-report", raftlock.WithHoldAtLeast(5*time.Minute))
	if errors.Is(err, raftlock.ErrBusy) {
		return // another host runs the job, or has run it
	}
	if err != nil {
		log.Fatal(err)
	}
	defer unlock(ctx, lock)
	fmt.Println("write the report")
	// Output: write the report
}

// This job takes a minute, but once a year it hangs. Then another host can run it an hour later.
func ExampleWithHoldAtMost() {
	ctx := context.Background()
	session := open(ctx)
	defer session.Close(ctx)

	lock, err := session.Lock(ctx, "import", raftlock.WithHoldAtMost(time.Hour))
	if err != nil {
		log.Fatal(err)
	}
	defer unlock(ctx, lock)
	token, err := lock.Token()
	if err == nil {
		err = write(lock.Context(), token) // the context ends after an hour
	}
	if err != nil {
		log.Print(err)
	}
	// Output: written with token 1
}

// The job finds out that it cannot begin. Discard lets another host try at once.
func ExampleLock_Discard() {
	ctx := context.Background()
	session := open(ctx)
	defer session.Close(ctx)

	lock, err := session.TryLock(ctx, "midnight-report", raftlock.WithHoldAtLeast(5*time.Minute))
	if err != nil {
		log.Fatal(err)
	}
	diskFull := true
	if diskFull {
		lock.Discard()
	}
	fmt.Println("held:", lock.Valid())
	// Output: held: false
}

// A writer publishes new data, and goes on reading it together with others.
func ExampleLock_Downgrade() {
	ctx := context.Background()
	session := open(ctx)
	defer session.Close(ctx)

	lock, err := session.Lock(ctx, "catalogue")
	if err != nil {
		log.Fatal(err)
	}
	defer unlock(ctx, lock)
	fmt.Println("write alone")
	if err := lock.Downgrade(ctx); err != nil {
		log.Fatal(err)
	}
	fmt.Println("read together with others:", lock.Shared())
	// Output:
	// write alone
	// read together with others: true
}

// A reader wants to write. If others read too, it has to give its lock up and wait in Lock.
func ExampleLock_Upgrade() {
	ctx := context.Background()
	session := open(ctx)
	defer session.Close(ctx)

	lock, err := session.RLock(ctx, "catalogue")
	if err != nil {
		log.Fatal(err)
	}
	err = lock.Upgrade(ctx)
	if errors.Is(err, raftlock.ErrBusy) {
		if err = lock.Unlock(ctx); err == nil {
			lock, err = session.Lock(ctx, "catalogue") // somebody else may write first, so read again
		}
	}
	if err != nil {
		log.Fatal(err)
	}
	defer unlock(ctx, lock)
	token, err := lock.Token() // it is a new one
	if err == nil {
		err = write(lock.Context(), token)
	}
	if err != nil {
		log.Print(err)
	}
	// Output: written with token 2
}

// A transfer needs both accounts. Another transfer may name them in the other order.
func ExampleSession_LockAll() {
	ctx := context.Background()
	session := open(ctx)
	defer session.Close(ctx)

	accounts, err := session.LockAll(ctx, []string{"account/7", "account/3"})
	if err != nil {
		log.Fatal(err)
	}
	defer unlock(ctx, accounts)
	for _, lock := range accounts {
		fmt.Println(lock.Name())
	}
	// Output:
	// account/3
	// account/7
}

// Both functions need the lock, and one calls the other.
func ExampleSession_LockAgain() {
	ctx := context.Background()
	session := open(ctx)
	defer session.Close(ctx)

	addLine := func(ctx context.Context, line string) (err error) {
		lock, err := session.LockAgain(ctx, "invoice/12")
		if err != nil {
			return err
		}
		defer func() { err = cmp.Or(err, lock.Unlock(ctx)) }()
		fmt.Println("add", line)
		return nil
	}
	addLines := func(ctx context.Context, lines ...string) (err error) {
		lock, err := session.LockAgain(ctx, "invoice/12")
		if err != nil {
			return err
		}
		defer func() { err = cmp.Or(err, lock.Unlock(ctx)) }()
		for _, line := range lines {
			if err := addLine(lock.Context(), line); err != nil { // it does not wait for its caller
				return err
			}
		}
		return nil
	}
	if err := addLines(ctx, "paper", "ink"); err != nil {
		log.Fatal(err)
	}
	// Output:
	// add paper
	// add ink
}

// A long job stops at a good place when somebody asks for its lock.
func ExampleLock_Asked() {
	ctx := context.Background()
	session, err := raftlock.NewSession(ctx)
	if err != nil {
		log.Fatal(err)
	}
	defer session.Close(ctx)

	lock, err := session.Lock(ctx, "reindex")
	if err != nil {
		log.Print(err)
		return
	}
	defer unlock(ctx, lock)
	for part := range 1000 {
		select {
		case <-lock.Asked():
			log.Printf("stopped before part %d, because %s wants the lock: %s", part, lock.Wanted().By, lock.Wanted().Why)
			return
		case <-lock.Lost():
			return
		default:
			fmt.Println("index part", part)
		}
	}
}

// Whoever deploys asks the holder of a lock to give it up, and then waits for the lock.
func ExampleClient_AskRelease() {
	ctx := context.Background()
	client, err := raftlock.NewClient()
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	held, err := client.AskRelease(ctx, "reindex", "a new version is deployed")
	if err != nil {
		log.Print(err)
		return
	}
	fmt.Println("somebody held it:", held)
}

// A monitor shows who takes and frees the locks of a shop.
func ExampleClient_Watch() {
	ctx := context.Background()
	client, err := raftlock.NewClient()
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	holders := map[string]string{}
	for change, err := range client.Watch(ctx, raftlock.WatchFilter{Prefix: "shop/"}) {
		if err != nil {
			log.Print(err) // the watch has ended
			return
		}
		switch change.What {
		case raftlock.Taken:
			holders[change.Lock] = change.Owner
		case raftlock.Freed:
			delete(holders, change.Lock)
		case raftlock.Missed:
			clear(holders) // the locks that are held now follow
		}
		fmt.Println(holders)
	}
}

// A store that cannot remember tokens asks the cluster before it writes.
func ExampleClient_CheckToken() {
	ctx := context.Background()
	client, err := raftlock.NewClient()
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	held, err := client.CheckToken(ctx, "nightly-report", 33) // the token came with the request
	if err != nil || !held {
		log.Print("refused: ", err)
		return
	}
	fmt.Println("write")
}
