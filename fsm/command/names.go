package command

import "cmp"

// LockOf returns the lock that a command names, or "" if it names none.
func LockOf(c *Command) string {
	elapse, _ := ElapseOf(c)
	return cmp.Or(AcquireOf(c).GetLock(), PlainAcquireOf(c).GetLock(), c.GetPlainRenew().GetLock(), PlainReleaseOf(c).GetLock(),
		c.GetPlainCancel().GetLock(), c.GetRevoke().GetLock(), c.GetReclaim().GetLock(), elapse.GetLock())
}

// OwnerOf returns the owner of a plain request, or "" for any other command.
func OwnerOf(c *Command) string {
	return cmp.Or(PlainAcquireOf(c).GetOwner(), c.GetPlainRenew().GetOwner(), PlainReleaseOf(c).GetOwner(), c.GetPlainCancel().GetOwner())
}

// PlainReleaseOf returns the plain release in a command of either kind, or nil.
func PlainReleaseOf(c *Command) *PlainRelease { return cmp.Or(c.GetPlainRelease(), c.GetPlainExit()) }
