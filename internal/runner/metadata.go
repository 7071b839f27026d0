package runner

import (
	"cmp"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// commandBytesMax is how much of the command's name other users see.
const commandBytesMax = 64

// ProcessMetadata returns metadata by which people can find this process. The owner of a
// lock alone names only a user. The command's arguments are left out, because they may
// contain secrets, and every host can read the metadata of a lock.
func ProcessMetadata(command string) map[string]string {
	name := filepath.Base(command)
	m := map[string]string{
		"pid":     strconv.Itoa(os.Getpid()),
		"command": strings.ToValidUTF8(name[:min(len(name), commandBytesMax)], ""),
		"started": time.Now().UTC().Format(time.RFC3339),
	}
	if u, err := user.Current(); err == nil { // without a name, there is still the owner's uid
		m["user"] = strings.ToValidUTF8(u.Username, "")
	}
	return m
}

// holderOf returns a text for people that says who holds a lock.
func holderOf(l raftlock.LockInfo) string {
	text := strconv.Quote(cmp.Or(l.Owner, "somebody"))
	if l.Agent != "" { // a lock without a session has no agent
		text += fmt.Sprintf(" on %q", l.Agent)
	}
	if pid := l.Metadata["pid"]; pid != "" {
		text += fmt.Sprintf(" (process %q, %q)", pid, l.Metadata["command"])
	}
	return text
}

// KeptText returns a text for people if nobody uses a lock any more, but it stays taken for its
// minimum time. Otherwise it returns "". The read must have been made with WithPeople.
func KeptText(l raftlock.LockInfo) string {
	isPresent := func(h raftlock.Holder) bool { return h.Process != "gone" }
	switch {
	case l.Kept > 0:
		return fmt.Sprintf("used by nobody, but kept for %v more (--hold-at-least)", l.Kept.Round(time.Second))
	case len(l.HeldBy) > 0 && !slices.ContainsFunc(l.HeldBy, isPresent): // a stale read, which does not know the time
		return "used by nobody, but kept for its minimum time (--hold-at-least)"
	}
	return ""
}
