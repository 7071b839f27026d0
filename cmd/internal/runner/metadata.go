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

// commandBytesMax limits the length of the command name in the lock's metadata.
const commandBytesMax = 64

// ProcessMetadata returns metadata by which people can find this process. The lock's owner field
// identifies only the user. The command's arguments are left out, because they may contain secrets,
// and every host can read the metadata of a lock.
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

// holderOf describes a lock's holder for messages.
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

// KeptText describes a lock that has no user left and is only kept by --hold-at-least. It returns
// "" for other locks. l must have been read with WithPeople.
func KeptText(l raftlock.LockInfo) string {
	isPresent := func(h raftlock.Holder) bool { return h.Process != "gone" }
	switch {
	case l.Kept > 0:
		return fmt.Sprintf("used by nobody, but kept for %v more (--hold-at-least)", l.Kept.Round(time.Second))
	case len(l.HeldBy) > 0 && !slices.ContainsFunc(l.HeldBy, isPresent): // a stale read does not report the time left
		return "used by nobody, but kept for its minimum time (--hold-at-least)"
	}
	return ""
}
