package kubelock_test

import (
	"context"
	"log"
	"os"
	"time"

	"k8s.io/client-go/tools/leaderelection"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/sdk/go/kubelock"
)

// An operator that works only while it leads, and exits when it leads no more.
func Example() {
	ctx := context.Background()
	client, err := raftlock.NewClient()
	if err != nil {
		log.Fatal(err)
	}
	lock, ctx := kubelock.New(ctx, client, nil, "my-operator", os.Getenv("POD_NAME"))
	leaderelection.RunOrDie(ctx, leaderelection.LeaderElectionConfig{
		Lock:          lock,
		LeaseDuration: 15 * time.Second,
		RenewDeadline: 10 * time.Second,
		RetryPeriod:   250 * time.Millisecond,
		Callbacks: leaderelection.LeaderCallbacks{
			OnStartedLeading: func(ctx context.Context) { // ctx ends with the lock
				token, err := lock.Token()
				log.Print("leading with token ", token, err)
				<-ctx.Done()
			},
			// The lock is free as soon as the process has ended.
			OnStoppedLeading: func() { log.Fatal("leading no more: ", context.Cause(ctx)) },
		},
	})
}
