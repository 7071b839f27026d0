package runner

import (
	"cmp"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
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
