package uds

// gone returns an exit whose channel is closed, for a process that has already exited.
func (e *exits) gone() *exit {
	x := &exit{of: e, gone: make(chan struct{}), holds: 1}
	close(x.gone)
	return x
}

// hold adds a reference to the watch, which release drops. It reports false if the watch ended
// before the process exited, because its last reference was dropped.
func (x *exit) hold() bool {
	x.of.mu.Lock()
	defer x.of.mu.Unlock()
	if x.holds == 0 && !x.over() {
		return false
	}
	x.holds++
	return true
}

func (x *exit) over() bool {
	select {
	case <-x.gone:
		return true
	default:
		return false
	}
}

func (x *exit) release() {
	x.of.mu.Lock()
	defer x.of.mu.Unlock()
	x.holds--
	if x.holds == 0 && x.of.watched[x.id] == x {
		x.of.drop(x)
	}
}
