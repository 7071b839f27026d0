package kubernetes

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"
)

// A Record is one line of a worker's log: a turn at the lock that all workers want, or a problem.
// All pods must run on one machine, because their times are compared.
type Record struct {
	Pod     string    `json:"pod"`
	Token   uint64    `json:"token,omitempty"`
	From    time.Time `json:"from,omitzero"`
	To      time.Time `json:"to,omitzero"`
	Problem string    `json:"problem,omitempty"`
}

// Check reports the workers' problems, turns that overlap, and tokens that do not rise. It also
// returns the longest time between two turns.
func Check(records []Record) (longestPause time.Duration, err error) {
	var turns []Record
	for _, r := range records {
		if r.Problem != "" {
			err = errors.Join(err, fmt.Errorf("%s: %s", r.Pod, r.Problem))
		} else {
			turns = append(turns, r)
		}
	}
	slices.SortFunc(turns, func(a, b Record) int { return cmp.Or(a.From.Compare(b.From), cmp.Compare(a.Token, b.Token)) })
	for i := 1; i < len(turns); i++ {
		before, after := turns[i-1], turns[i]
		if after.From.Before(before.To) {
			err = errors.Join(err, fmt.Errorf("%s and %s both held the lock at %s", before.Pod, after.Pod, after.From))
		}
		if after.Token <= before.Token {
			err = errors.Join(err, fmt.Errorf("%s got token %d after %d", after.Pod, after.Token, before.Token))
		}
		longestPause = max(longestPause, after.From.Sub(before.To))
	}
	return longestPause, err
}
