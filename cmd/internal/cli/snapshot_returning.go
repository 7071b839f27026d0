package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/raftlock/raftlock/cmd/internal/backup"
	"github.com/raftlock/raftlock/internal/shell"
)

// returningNamedMax is how many of the backup's holds a restore names. Its JSON has all.
const returningNamedMax = 50

// printReturning names the locks that a restore brings back, with their times and the commands that free them.
func printReturning(w io.Writer, all []backup.Returning) error {
	if len(all) == 0 {
		return nil
	}
	var b strings.Builder
	b.WriteString("These locks come back, even if they have ended since the backup. Their times count from the new cluster's start.\n" +
		"Free one afterwards only if its holder has stopped, and its job may run again:\n")
	named := all[:min(len(all), returningNamedMax)]
	for _, r := range named {
		why := "lease"
		if r.Minimum > r.Lease {
			why = "minimum time"
		}
		fmt.Fprintf(&b, "  %s: %v of its %s; %s\n", quoteName(r.Lock), roundUp(r.Left()), why, plain(commandToFree(r)))
	}
	if more := all[len(named):]; len(more) > 0 {
		fmt.Fprintf(&b, "  and %d more, for at most %v; raftlock snapshot inspect lists them\n", len(more), roundUp(more[0].Left()))
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// commandToFree names the token, so that the command spares a later holder. Without --now it would wait for the lease.
func commandToFree(r backup.Returning) string {
	name := shell.Quote(r.Lock)
	if strings.HasPrefix(r.Lock, "-") {
		name = "-- " + name
	}
	return fmt.Sprintf("raftlock admin force-release --now --yes --token %d %s", r.Token, name)
}

func returningJSON(all []backup.Returning) []map[string]any {
	out := []map[string]any{}
	for _, r := range all {
		out = append(out, map[string]any{"name": r.Lock, "token": r.Token, "left_seconds": r.Left().Seconds(), "free_with": commandToFree(r)})
	}
	return out
}
