// Command worker is the application of the Kubernetes tests. It holds the lock "own/POD" for as
// long as it lives, takes turns with other workers at the lock "turn", and logs both. It ignores
// SIGTERM, so Kubernetes has to kill it. Flags give the two locks other names.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/kubernetes"
)

const turnLength = 200 * time.Millisecond

var (
	ttl      = flag.Duration("ttl", 10*time.Second, "the session's TTL")
	ownName  = flag.String("own", "own/POD", "the lock to hold; POD stands for the pod's name")
	turnName = flag.String("turn", "turn", "the lock at which to take turns")
)

func main() {
	flag.Parse()
	signal.Ignore(syscall.SIGTERM)
	pod, _ := os.Hostname()
	log := json.NewEncoder(os.Stdout)
	err := work(context.Background(), pod, log)
	_ = log.Encode(kubernetes.Record{Pod: pod, Problem: err.Error()})
	time.Sleep(24 * time.Hour) // a restart would hide the log
}

// work returns only if something goes wrong.
func work(ctx context.Context, pod string, log *json.Encoder) error {
	session, err := raftlock.NewSession(ctx, raftlock.WithTTL(*ttl))
	if err != nil {
		return err
	}
	own, err := session.Lock(ctx, strings.ReplaceAll(*ownName, "POD", pod))
	if err != nil {
		return err
	}
	for own.Valid() {
		turn, err := session.Lock(own.Context(), *turnName)
		if err != nil {
			return errors.Join(err, context.Cause(own.Context()))
		}
		record := kubernetes.Record{Pod: pod, From: time.Now()}
		time.Sleep(turnLength)
		record.To = time.Now()
		if record.Token, err = turn.Token(); err != nil { // it fails if the lock was lost meanwhile
			return err
		}
		if err := errors.Join(log.Encode(record), turn.Unlock(ctx)); err != nil {
			return err
		}
	}
	return context.Cause(own.Context())
}
