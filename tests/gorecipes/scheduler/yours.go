//go:build recipe

package main

import (
	"fmt"
	"log"
	"os"
	"sync/atomic"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/raftlock/raftlock/tests/gorecipes/journal"
)

var runs atomic.Int32

// addOtherJob adds a job without a lock, which is due together with the recipe's.
func addOtherJob(scheduler gocron.Scheduler) {
	task := gocron.NewTask(func() { log.Print("other job in period ", time.Now().Unix()/20) })
	if _, err := scheduler.NewJob(gocron.CronJob("*/20 * * * * *", true), task); err != nil {
		log.Fatal(err)
	}
}

// yourJob is short, unless $FIRST_RUN says that the first run "is long" or "hangs".
func yourJob() {
	run := runs.Add(1)
	who := fmt.Sprint(os.Getenv("REPLICA"), run)
	journal.Work(who, 0)
	switch first := os.Getenv("FIRST_RUN"); {
	case run == 1 && first == "is long":
		journal.Work(who, 25*time.Second)
	case run == 1 && first == "hangs":
		select {}
	}
}
