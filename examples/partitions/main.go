// Command partitions shares 64 partitions among workers that come and go. docs/partitions.md explains it.
//
//	partitions store       # keeps the checkpoints, and exits with 1 if a record is saved twice
//	partitions worker a    # start as many as you like, each with its own name
package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"log"
	"net"
	"net/rpc"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/sdk/go/election"
)

// Give each service its own lock names. Every lock below memberPrefix counts as a worker, and gets partitions.
const (
	partitions    = 64
	memberPrefix  = "examples/member/"
	partitionLock = "examples/partition/%d"
)

var (
	address      = flag.String("address", "127.0.0.1:8064", "the store's address")
	ttl          = flag.Duration("ttl", 10*time.Second, "how long a paused worker keeps its partitions")
	withoutGuard = flag.Bool("without-guard", false, "leave the store's fence out, to see what it is for")
)

func main() {
	switch flag.Parse(); {
	case flag.NArg() == 1 && flag.Arg(0) == "store":
		l, err := net.Listen("tcp", *address)
		if err := errors.Join(err, rpc.Register(&Store{last: map[int]Checkpoint{}})); err != nil {
			log.Fatal(err)
		}
		rpc.Accept(l)
	case flag.NArg() == 2 && flag.Arg(0) == "worker" && flag.Arg(1) != "":
		if err := work(flag.Arg(1)); !errors.Is(err, context.Canceled) {
			log.Fatal(err)
		}
	default:
		log.Fatal("usage: partitions [flags] store, or partitions [flags] worker NAME")
	}
}

// work holds the member lock until SIGTERM, and takes it again after a loss. A second worker of this name waits.
func work(name string) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()
	client, err := raftlock.NewClient(raftlock.WithTTL(*ttl))
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }() // waits up to 5 s for the records in progress
	return election.New(client, nil, memberPrefix+name).Run(ctx, "", worker{client, name}.share)
}

type worker struct {
	client *raftlock.Client
	name   string
}

// share watches the members, and runs the partitions that fall to this one. It does not wait for them to stop:
// each has its own lock, and a slow one must not keep the others from moving.
func (w worker) share(ctx context.Context, member *raftlock.Lock) error {
	members, complete := map[string]bool{}, false
	var stop [partitions]context.CancelFunc
	for change, err := range w.client.Watch(ctx, raftlock.WatchFilter{Prefix: memberPrefix}) {
		switch {
		case err != nil:
			return err
		case change.What == raftlock.Taken:
			members[change.Lock] = true
		case change.What == raftlock.Freed:
			delete(members, change.Lock)
		case change.What == raftlock.Missed: // the watch starts again, and lists all members
			members, complete = map[string]bool{}, false
		case change.What == raftlock.Current:
			complete = true
		}
		if !complete {
			continue
		}
		for p := range partitions {
			if mine := owner(p, members) == member.Name(); mine && stop[p] == nil {
				ctx, cancel := context.WithCancel(ctx)
				stop[p] = cancel
				go w.hold(ctx, p)
			} else if !mine && stop[p] != nil {
				stop[p]()
				stop[p] = nil
			}
		}
	}
	return nil
}

// owner hashes the partition with each member, and returns the member with the highest hash (rendezvous hashing).
func owner(p int, members map[string]bool) (best string) {
	var highest string
	for m := range members {
		if hash := sha256.Sum256(fmt.Appendf(nil, "%d %s", p, m)); string(hash[:]) > highest {
			best, highest = m, string(hash[:])
		}
	}
	return best
}

// hold runs a partition under its lock until ctx ends. Each retry has a new token, which fences off the last try.
func (w worker) hold(ctx context.Context, p int) {
	for ctx.Err() == nil {
		err := w.client.Do(ctx, fmt.Sprintf(partitionLock, p), func(ctx context.Context, lock *raftlock.Lock) error {
			return w.consume(ctx, p, lock)
		})
		if err != nil && !errors.Is(err, context.Canceled) {
			log.Printf("partition %d: %v", p, err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Second):
		}
	}
}

// consume goes on from the partition's checkpoint. When ctx ends, it finishes the record that it has begun.
func (w worker) consume(ctx context.Context, p int, lock *raftlock.Lock) error {
	token, err := lock.Token()
	if err != nil {
		return err
	}
	store, err := rpc.Dial("tcp", *address)
	if err != nil {
		return err
	}
	defer func() { _ = store.Close() }()
	c := Checkpoint{Partition: p, Token: token, Worker: w.name}
	err = store.Call("Store.Fenced", c, &c.Record) // the read is fenced too, which shuts the former owner out
	for err == nil && ctx.Err() == nil {
		c.Record++
		time.Sleep(100 * time.Millisecond) // your work on that record, with a timeout
		err = store.Call("Store.Fenced", c, nil)
	}
	return err
}

// A Checkpoint says up to which record a partition is done. Records count from 1.
type Checkpoint struct {
	Partition, Record int
	Token             uint64
	Worker            string
}

// Store stands in for your database.
type Store struct {
	mu   sync.Mutex
	last map[int]Checkpoint
}

// Fenced refuses a stale token. Otherwise it saves c, unless c has no record, and returns the last record.
func (s *Store) Fenced(c Checkpoint, record *int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	last := s.last[c.Partition]
	switch {
	case c.Token < last.Token && !*withoutGuard:
		return fmt.Errorf("token %d is stale: the store has seen %d", c.Token, last.Token)
	case c.Record == 0:
		c.Record, c.Worker = last.Record, last.Worker
	case c.Record != last.Record+1:
		log.Fatalf("FAILED: worker %q saves record %d of partition %d after record %d", c.Worker, c.Record, c.Partition, last.Record)
	case c.Worker != last.Worker:
		fmt.Printf("partition %d moves to worker %q at record %d\n", c.Partition, c.Worker, c.Record)
	}
	s.last[c.Partition], *record = c, c.Record
	return nil
}
