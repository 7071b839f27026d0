//go:build recipe

package main

import (
	"context"
	"os"
	"time"

	"k8s.io/client-go/util/workqueue"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/metrics/server"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
	"sigs.k8s.io/controller-runtime/pkg/source"

	"github.com/raftlock/raftlock/sdk/go/kubelock"
	"github.com/raftlock/raftlock/tests/gorecipes/journal"
)

// yourOptions has the long times with which operators spare the API server.
func yourOptions() ctrl.Options {
	return ctrl.Options{
		Metrics:       server.Options{BindAddress: "0"},
		LeaseDuration: new(137 * time.Second),
		RenewDeadline: new(107 * time.Second),
		RetryPeriod:   new(26 * time.Second),
	}
}

// addYourControllers adds a controller that always works and ignores its context, and a server that is slow to stop.
func addYourControllers(mgr ctrl.Manager, _ *kubelock.Lock) error {
	if err := mgr.Add(slowServer{}); err != nil {
		return err
	}
	once := source.Func(func(_ context.Context, queue workqueue.TypedRateLimitingInterface[ctrl.Request]) error {
		queue.Add(ctrl.Request{})
		return nil
	})
	return ctrl.NewControllerManagedBy(mgr).Named("busy").WatchesRawSource(once).Complete(
		reconcile.Func(func(context.Context, ctrl.Request) (ctrl.Result, error) {
			journal.Work(os.Getenv("REPLICA"), 3*time.Second)
			return ctrl.Result{RequeueAfter: time.Millisecond}, nil
		}))
}

// slowServer runs on every replica. The manager stops the controllers only after it has returned.
type slowServer struct{}

func (slowServer) NeedLeaderElection() bool { return false }

func (slowServer) Start(ctx context.Context) error {
	<-ctx.Done()
	time.Sleep(8 * time.Second)
	return nil
}
