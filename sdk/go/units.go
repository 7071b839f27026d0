package raftlock

import (
	"fmt"
	"time"
)

// warnOfUnit warns of a duration that must be a number without its unit, as in WithHoldAtLeast(300). A
// client and its sessions warn once for each parameter. The caller holds no mutex, because the logger can block.
func (c *config) warnOfUnit(parameter string, d time.Duration) {
	if d <= 0 || d >= time.Millisecond {
		return
	}
	if _, warned := c.wrongUnits.LoadOrStore(parameter, true); !warned {
		c.logger().Warn(fmt.Sprintf("%s is only %v. A time.Duration counts nanoseconds: multiply the number by its unit, such as time.Second", parameter, d))
	}
}

// warnOfUnits is warnOfUnit for the times of a request.
func (c *config) warnOfUnits(r lockRequest) {
	c.warnOfUnit("the time of WithHoldAtLeast", toDuration(r.acquire.Terms.GetLeastNanos()))
	c.warnOfUnit("the time of WithHoldAtMost", r.atMost)
}
