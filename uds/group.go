package uds

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"time"
)

// getentTimeout is long because a network directory (LDAP, SSSD) may be slow to answer
// its first request.
const getentTimeout = 20 * time.Second

// GroupID returns the id of a group that is given by name or number. It also finds LDAP and SSSD
// groups.
func GroupID(group string) (int, error) {
	if n, err := strconv.ParseUint(group, 10, 31); err == nil {
		return int(n), nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), getentTimeout)
	defer cancel()
	_, id, found, err := Groups.Find(ctx, group)
	switch {
	case found:
		return int(id), nil
	case err == nil:
		return 0, fmt.Errorf("group %q is unknown on this host (\"getent group\" lists all): give the name or number of one that exists", group)
	case ctx.Err() != nil:
		return 0, fmt.Errorf("group %q: \"getent group %s\" gave no answer in %v: is the host's directory (LDAP, SSSD) reachable? A number works without it", group, group, getentTimeout)
	case errors.Is(err, exec.ErrNotFound):
		return 0, fmt.Errorf("group %q is not in /etc/group, and getent is not installed: give the group's number", group)
	}
	return 0, fmt.Errorf("group %q: getent: %w", group, err)
}
