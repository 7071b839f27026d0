package uds

import (
	"context"
	"errors"
	"os/exec"
	"os/user"
	"strconv"
	"strings"
)

// Directory is the host's user or group database. Each entry has a name and a numeric id.
type Directory string

// The directories, as getent calls them.
const (
	Users  Directory = "passwd"
	Groups Directory = "group"
)

// errUnknown: the directory has no such entry.
var errUnknown = errors.New("unknown")

// Find looks up a user or group by name or id, first in /etc and then with getent. found is false
// if the entry does not exist. An error means that the lookup failed: it timed out, or getent is
// not installed.
func (d Directory) Find(ctx context.Context, key string) (name string, number uint32, found bool, err error) {
	if name, id, ok := d.local(key); ok {
		n, err := strconv.ParseUint(id, 10, 32)
		return name, uint32(n), err == nil, err
	}
	name, number, err = d.ask(ctx, key)
	if errors.Is(err, errUnknown) {
		return "", 0, false, nil
	}
	return name, number, err == nil, err
}

// local searches /etc/passwd or /etc/group, which is all that a Go program without cgo can see.
func (d Directory) local(key string) (name, id string, ok bool) {
	_, err := strconv.ParseUint(key, 10, 32)
	isNumber := err == nil
	if d == Groups {
		find := user.LookupGroup
		if isNumber {
			find = user.LookupGroupId
		}
		if g, err := find(key); err == nil {
			return g.Name, g.Gid, true
		}
		return "", "", false
	}
	find := user.Lookup
	if isNumber {
		find = user.LookupId
	}
	if u, err := find(key); err == nil {
		return u.Username, u.Uid, true
	}
	return "", "", false
}

// ask runs getent, which also finds the users and groups of LDAP and SSSD.
func (d Directory) ask(ctx context.Context, key string) (name string, number uint32, err error) {
	if key == "" || strings.HasPrefix(key, "-") { // getent would parse a leading "-" as an option
		return "", 0, errUnknown
	}
	out, err := exec.CommandContext(ctx, "getent", string(d), key).Output()
	var failed *exec.ExitError
	switch {
	case ctx.Err() != nil:
		return "", 0, ctx.Err()
	case errors.As(err, &failed):
		return "", 0, errUnknown
	case err != nil:
		return "", 0, err
	}
	// name:password:number:...
	fields := strings.Split(strings.TrimSpace(string(out)), ":")
	if len(fields) < 3 {
		return "", 0, errUnknown
	}
	n, err := strconv.ParseUint(fields[2], 10, 32)
	return fields[0], uint32(n), err
}
