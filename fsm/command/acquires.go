package command

// AcquireOf returns the Acquire message of an Acquire or Take command, and nil for any other
// command.
func AcquireOf(c *Command) *Acquire {
	if t := c.GetTake(); t != nil {
		return t.GetAcquire()
	}
	return c.GetAcquire()
}

// PlainAcquireOf returns the PlainAcquire message of a PlainAcquire or PlainTake command, and nil
// for any other command.
func PlainAcquireOf(c *Command) *PlainAcquire {
	if t := c.GetPlainTake(); t != nil {
		return t.GetAcquire()
	}
	return c.GetPlainAcquire()
}
