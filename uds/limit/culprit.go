package limit

import (
	"cmp"
	"slices"
	"time"

	"golang.org/x/time/rate"
)

const (
	// refusalLineEvery is the least time between two lines about one identity's rate.
	refusalLineEvery = time.Minute
	// censusLasts is how long requests are counted by program after a refusal.
	censusLasts = time.Second
	// programsMax limits the programs that a census counts at a time.
	programsMax = 16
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
	programs []program
}

// program has the requests of one program in a census.
type program struct {
	// The pid is that of the process with most of the requests, if there is one, and lead is its
	// lead over the others (the majority vote of Boyer and Moore).
	process
	lead int
	// requests were counted, and up to missed more came before the program had its place.
	requests, missed int
}

func (p program) atMost() int { return p.requests + p.missed }

// count counts one request. If all places are taken, a new program replaces the one with the fewest requests,
// and inherits that number as missed. So a program with over a sixteenth of all requests always has a place in
// the end (the algorithm Space-Saving).
func (c *census) count(from process) {
	c.requests++
	i := slices.IndexFunc(c.programs, func(p program) bool { return p.command == from.command })
	if i < 0 {
		i = c.makePlace(from)
	}
	p := &c.programs[i]
	p.requests++
	switch {
	case p.lead == 0:
		p.pid, p.lead = from.pid, 1
	case p.pid == from.pid:
		p.lead++
	default:
		p.lead--
	}
}

// makePlace adds a program without requests, and returns its index.
func (c *census) makePlace(from process) int {
	if len(c.programs) < programsMax {
		c.programs = append(c.programs, program{process: from})
		return len(c.programs) - 1
	}
	fewest := slices.MinFunc(c.programs, func(a, b program) int { return cmp.Compare(a.atMost(), b.atMost()) })
	i := slices.Index(c.programs, fewest)
	c.programs[i] = program{process: from, missed: fewest.atMost()}
	return i
}

// attrs returns the result as attributes of a log line. It names no program if no request was counted.
func (c *census) attrs() []any {
	attrs := []any{"requests_in_next_second", c.requests}
	if c.requests == 0 {
		return attrs
	}
	top := slices.MaxFunc(c.programs, func(a, b program) int { return cmp.Compare(a.requests, b.requests) })
	attrs = append(attrs, "busiest_command", cmp.Or(top.command, "unknown"))
	if top.pid != 0 {
		attrs = append(attrs, "busiest_pid", top.pid)
	}
	return append(attrs, "busiest_requests", top.requests)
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
	n.census = &census{bucket: bucket}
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
