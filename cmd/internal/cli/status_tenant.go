package cli

import (
	"cmp"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	units "github.com/raftlock/raftlock/internal/typed"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// reportTenant prints the status of a tenant's sidecar, which knows nothing of other agents.
func reportTenant(w io.Writer, s raftlock.Status, v summary) error {
	_, err := fmt.Fprintf(w, "healthy:  %s\nleader:   %s\nagent:    %s, tenant, version %s\nsessions: %d here, with %s and %s\n%s%s",
		plain(v.text), leaderText(s), plain(s.Agent), plain(cmp.Or(s.Version, "not known")),
		s.Sessions, counted(s.Holds, "hold", "holds"), counted(s.Waits, "wait", "waits"), backlogLine(s)+ownTenantLines(s.Tenant, s.TenantRefusals),
		titled("kernel:", s.KernelLimits)+titled("outlook:", s.Outlook)+titled("warning:", s.Warnings))
	return err
}

func ownTenantLines(t *raftlock.OwnTenant, refusals map[string]uint64) string {
	if t == nil {
		return ""
	}
	var prefixes []string
	for _, p := range t.Prefixes {
		prefixes = append(prefixes, strconv.Quote(p+"*"))
	}
	text := fmt.Sprintf("tenant:   %s, may use %s\nprefix:   %q\n", plain(t.Name), strings.Join(prefixes, ", "), t.Prefix)
	if t.SidecarsMax > 0 {
		text += fmt.Sprintf("quotas:   %d of %d sidecars, %s of %s memory, at most %d requests a second\n",
			t.Sidecars, t.SidecarsMax, units.Size(t.MemoryBytes), units.Size(t.MemoryBytesMax), t.RequestsPerSecondMax)
	}
	if len(refusals) > 0 {
		text += "refused:  " + plain(refusalsText(refusals)) + "\n"
	}
	if !t.TokenExpires.IsZero() {
		text += "token:    expires at " + t.TokenExpires.Format(time.DateTime+" MST") + "\n"
	}
	return text
}
