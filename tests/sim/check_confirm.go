package sim

import (
	"fmt"
	"time"
)

// confirmCheck checks two things. A term has at most one leader. And if a leader is asked
// to prove that it still leads, and the proof succeeds (design section 5, Confirm), then
// no later term had a leader before it was asked.
type confirmCheck struct {
	leaders map[uint64]*Host         // by term
	led     map[uint64]time.Duration // when a term was first seen to have a leader
	last    uint64                   // the latest such term
}

func newConfirmCheck() *confirmCheck {
	return &confirmCheck{leaders: map[uint64]*Host{}, led: map[uint64]time.Duration{}}
}

func (c *confirmCheck) name() string { return "confirm" }

func (c *confirmCheck) see(at time.Duration, o any) string {
	switch o := o.(type) {
	case *committed:
		if o.establishes() {
			c.sign(o.term, at)
		}
	case leads:
		c.sign(o.term, at)
		first, known := c.leaders[o.term]
		if !known {
			c.leaders[o.term] = o.host
		}
		if known && first != o.host {
			return fmt.Sprintf("two leaders of term %d: %s and %s", o.term, first, o.host)
		}
	case confirmed:
		for term := o.term + 1; term <= c.last; term++ {
			if since, led := c.led[term]; led && since < o.asked {
				return fmt.Sprintf("%s, asked at %v, proved that it leads term %d, and term %d was led since %v",
					o.host, o.asked, o.term, term, since)
			}
		}
	}
	return ""
}

// sign notes a sign that a term has a leader.
func (c *confirmCheck) sign(term uint64, at time.Duration) {
	if _, known := c.led[term]; !known {
		c.led[term] = at
	}
	c.last = max(c.last, term)
}
