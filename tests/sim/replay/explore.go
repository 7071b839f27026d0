package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"runtime"
	"sync"
	"time"
)

// plan says which seeds to run: from first on, at most count of them, and no new one
// after the time most. For count and most, 0 means no limit.
type plan struct {
	first, count uint64
	most         time.Duration
}

// minimisedMost is how many failed seeds are minimised. Otherwise a single bug could take
// up a whole night: many seeds can fail because of it, and minimising each takes long.
const minimisedMost = 3

// explore runs the seeds of a plan, as many at the same time as there are CPUs. It
// reports whether all have passed.
func explore(ctx context.Context, out io.Writer, p program, todo plan) bool {
	begun := time.Now()
	fmt.Fprintf(out, "seeds from %d on\n", todo.first)
	var mu sync.Mutex // guards next, failed and out
	var next, failed uint64
	take := func() (uint64, bool) {
		mu.Lock()
		defer mu.Unlock()
		if ctx.Err() != nil || todo.count > 0 && next == todo.count || todo.most > 0 && time.Since(begun) > todo.most {
			return 0, false
		}
		next++
		return todo.first + next - 1, true
	}
	fail := func(o outcome) {
		mu.Lock()
		failed++
		o.tell(out)
		least := failed <= minimisedMost
		mu.Unlock()
		if !least {
			return
		}
		o, err := p.minimise(ctx, o)
		var told bytes.Buffer
		fmt.Fprintln(&told, "with the fewest faults:")
		o.tellFaults(&told)
		o.tell(&told)
		mu.Lock()
		defer mu.Unlock()
		if err == nil {
			_, _ = told.WriteTo(out)
		}
	}
	var workers sync.WaitGroup
	for range runtime.NumCPU() {
		workers.Go(func() {
			for seed, more := take(); more; seed, more = take() {
				o := p.run(ctx, seed)
				if !o.failed || ctx.Err() != nil {
					o.forget()
					continue
				}
				fail(o)
			}
		})
	}
	workers.Wait()
	fmt.Fprintf(out, "%d seeds in %v, %d failed\n", next, time.Since(begun).Round(time.Second), failed)
	return failed == 0 && ctx.Err() == nil
}
