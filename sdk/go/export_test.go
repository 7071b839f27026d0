package raftlock

// StandIn returns an option that connects a session to a stand-in agent of its own, so that the
// examples run without a real one.
func StandIn() Option {
	f := newFake(nil)
	return func(c *config) {
		clock, err := hostClock()
		if err != nil {
			panic(err)
		}
		f.Now, f.VirtualTime, c.clock, c.dialer = clock, false, clock, f.dial
	}
}
