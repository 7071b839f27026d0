// Package errortext writes and reads the text of an agent's refusal, such as "no leader; applied: no; try again".
//
// Agents send these parts as one string. Parse it only to word a message: decide by the error's reason.
package errortext

import "strings"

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

// Parse splits a refusal from an agent.
func Parse(text string) Text {
	for _, applied := range []string{No, Unknown} {
		if problem, advice, ok := strings.Cut(text+"; ", "; applied: "+applied+"; "); ok {
			return Text{problem, applied, strings.TrimSuffix(advice, "; ")}
		}
	}
	problem, advice, _ := strings.Cut(text, "; ")
	return Text{Problem: problem, Advice: advice}
}

// AfterRetry returns the text for a request that was sent more than once. The agent's "applied: no" is true only
// for the last attempt, so it is left out.
func (t Text) AfterRetry() string {
	if t.Applied == No {
		t.Applied = ""
	}
	return t.String()
}

// Drained is the problem of a request that an agent refuses during a drain. Its reason is QUEUE_FULL, so clients
// look for these words to leave "queue full" out of their message. The previous release uses them, so they
// must stay.
const Drained = "this host's agent is being drained, and accepts no new locks"

// DeadSocket explains a socket that refuses connections. Its file exists, so the path is probably right.
const DeadSocket = "nobody listens on this socket file: the agent is down, or the file is an old one, " +
	"as in a container that mounts it instead of its directory"
