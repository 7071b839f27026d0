package limit

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"golang.org/x/time/rate"
)

const (
	// refusalLineEvery is the least time between two lines about one identity's rate.
	refusalLineEvery = time.Minute
	// censusLasts is how long requests are counted by program after a refusal.
	censusLasts = time.Second
	// processesMax limits the processes that a census tells apart. Later ones count only for the total.
	processesMax = 1024
)

// process is the sender of a request. Its command is empty, and its pid 0, if they are unknown.
type process struct {
	command string
	pid     int32
}

// census finds the program that uses up an identity's rate, which need not be the one that was refused.
// A program is all processes with the same name, so one that starts a process for each request is found too.
type census struct {
	bucket   *rate.Limiter // the one that refused; requests and renewals do not use up each other's
	requests int
	of       map[process]int
}

// count counts one request.
func (c *census) count(from process) {
	c.requests++
	if c.of[from] > 0 || len(c.of) < processesMax {
		c.of[from]++
	}
}

// busiest returns the busiest process of the program with the most requests, and that program's requests.
func (c *census) busiest() (process, int) {
	ofProgram := map[string]int{}
	for p, n := range c.of {
		ofProgram[p.command] += n
	}
	top := slices.MaxFunc(slices.Collect(maps.Keys(c.of)), func(a, b process) int {
		return cmp.Or(cmp.Compare(ofProgram[a.command], ofProgram[b.command]), cmp.Compare(c.of[a], c.of[b]))
	})
	return top, ofProgram[top.command]
}

// attrs returns the result as attributes of a log line. It names no program if no request was counted.
func (c *census) attrs() []any {
	attrs := []any{"requests_in_next_second", c.requests}
	if c.requests == 0 {
		return attrs
	}
	top, requests := c.busiest()
	attrs = append(attrs, "busiest_command", cmp.Or(top.command, "unknown"))
	if top.pid != 0 {
		attrs = append(attrs, "busiest_pid", top.pid)
	}
	return append(attrs, "busiest_requests", requests)
}

// count adds a request for a bucket to the identity's census, if one is under way. The caller holds Limiter.mu.
func (n *counts) count(bucket *rate.Limiter, from process) {
	if n.census != nil && n.census.bucket == bucket {
		n.census.count(from)
	}
}

// noteRefusal starts a census, unless the identity had one in the last minute. Its end logs the refusal.
// The caller holds mu.
func (l *Limiter) noteRefusal(n *counts, bucket *rate.Limiter, refused process) {
	if l.c.Log == nil || n.census != nil || time.Since(n.loggedAt) < refusalLineEvery-censusLasts {
		return
	}
	n.census = &census{bucket: bucket, of: map[process]int{}}
	time.AfterFunc(censusLasts, func() {
		l.mu.Lock()
		ended := n.census
		n.census, n.loggedAt = nil, time.Now()
		l.mu.Unlock()
		attrs := []any{"user", n.identity, "limit", l.c.Rate, "refused_command", cmp.Or(refused.command, "unknown")}
		l.c.Log.Warn("refused a request because of --limit-rate, which all programs of a user share",
			append(attrs, ended.attrs()...)...)
	})
}
