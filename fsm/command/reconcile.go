package command

// PageOf returns a Reconcile or ReconcilePage command as a ReconcilePage, and nil for any other
// command.
func PageOf(c *Command) *ReconcilePage {
	switch k := c.GetKind().(type) {
	case *Command_Reconcile:
		return &ReconcilePage{Next: k.Reconcile.GetNext(), Named: k.Reconcile.GetNamed()}
	case *Command_ReconcilePage:
		if k.ReconcilePage != nil {
			return k.ReconcilePage
		}
		return &ReconcilePage{}
	}
	return nil
}
