// Package errortext has the words of refusals that agents, the Go SDK and the CLI share, such as
// "no leader; applied: no; try again". Programs decide by a refusal's values, not by these words.
package errortext

// These say whether the request was applied.
const (
	No      = "no"
	Unknown = "unknown"
)

// Text has the parts of a refusal. Only Problem is required.
type Text struct {
	Problem string
	Applied string // No or Unknown
	Advice  string
}

func (t Text) String() string {
	text := t.Problem
	if t.Applied != "" {
		text += "; applied: " + t.Applied
	}
	if t.Advice != "" {
		text += "; " + t.Advice
	}
	return text
}

// Drained is the problem of a request that an agent refuses during a drain.
const Drained = "this host's agent is being drained, and accepts no new locks"

// DeadSocket explains a socket that refuses connections. Its file exists, so the path is probably right.
const DeadSocket = "nobody listens on this socket file: if the agent runs, the file is an old one, " +
	"as in a container that mounts it instead of its directory"
