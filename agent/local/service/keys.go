package service

import (
	"fmt"
	"slices"
	"strings"
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/finding"
)

// Security describes this agent's keys and certificate, for Status.
type Security struct {
	// Keys has the ids of the keys in its key file, in the order of the file. New keys are
	// added at the end.
	Keys []string
	// Plaintext is true if this agent also accepts peers without a key.
	Plaintext bool
	// Expires is when its certificate expires, or zero without one. Renew is true if that is soon or
	// past, and Expired if it is past.
	Expires        time.Time
	Renew, Expired bool
	// ForeignTargets lists the join targets that are reachable but fail authentication, each with the
	// reason.
	ForeignTargets []string
}

// addKeys adds to the status which agents have which keys, and what an operator can do next.
func addKeys(to *api.StatusResponse, s Security, seen []Seen) {
	to.Plaintext = s.Plaintext
	if !s.Expires.IsZero() {
		to.CertificateExpiresUnixNanos = s.Expires.UnixNano()
	}
	ids := slices.Clone(s.Keys)
	for _, a := range seen {
		for _, id := range a.Keys {
			if !slices.Contains(ids, id) {
				ids = append(ids, id)
			}
		}
	}
	for _, id := range ids {
		to.Keys = append(to.Keys, &api.Key{Id: id, Missing: agentNames(without(id, seen))})
	}
	// Before the agent has a cluster, the status field Doing already names these join targets.
	if len(s.ForeignTargets) > 0 && to.ClusterId != "" {
		to.Findings = append(to.Findings, finding.ForeignTarget.New(finding.Values{"failure": finding.FirstOf(s.ForeignTargets)}))
	}
	to.Findings = slices.Concat(to.Findings, nextKeySteps(s, withUnseen(seen, to.Nodes), to.HasQuorum))
}

// withUnseen adds the members that gossip does not know, such as those that stopped before this agent started.
func withUnseen(seen []Seen, nodes []*api.Node) []Seen {
	all := slices.Clone(seen)
	for _, n := range nodes {
		if !n.Alive && !slices.ContainsFunc(all, func(a Seen) bool { return a.Name == n.Name }) {
			all = append(all, Seen{Name: n.Name})
		}
	}
	return all
}

// nextKeySteps says what an operator can do next to replace a key, to turn off plaintext, or to
// renew a certificate.
func nextKeySteps(s Security, seen []Seen, hasQuorum bool) (steps finding.List) {
	switch at := s.Expires.UTC().Format(time.DateTime + " MST"); {
	case s.Expired:
		steps.Add(finding.CertificateExpired.New(finding.Values{"time": at}))
	case s.Renew:
		steps.Add(finding.CertificateExpires.New(finding.Values{"time": at}))
	}
	newest := newestKey(s.Keys, seen)
	if newest == "" {
		return steps
	}
	living := slices.DeleteFunc(slices.Clone(seen), func(a Seen) bool { return !a.Alive })
	if missing := without(newest, living); len(missing) > 0 {
		if slices.ContainsFunc(missing, func(a Seen) bool { return len(a.Keys) == 0 }) {
			return append(steps, finding.KeyFileMissing.New(finding.Values{"key": newest, "agents": some(missing)}))
		}
		return append(steps, finding.KeyMissing.New(finding.Values{"key": newest, "agents": some(missing)}))
	}
	if !hasQuorum { // the rest of the cluster may be running without the newest key
		return steps
	}
	away := some(without(newest, seen)) // they would return with the old key file
	if s.Plaintext && away == "" {
		steps.Add(finding.PlaintextEnds.New(finding.Values{"who": allHave(len(living)), "key": newest}))
	} else if s.Plaintext {
		steps.Add(finding.PlaintextEndsLater.New(finding.Values{"who": allHave(len(living)), "key": newest, "agents": away}))
	}
	var old []string
	for _, a := range living {
		for _, id := range a.Keys {
			if id != newest && !slices.Contains(old, id) {
				old = append(old, id)
			}
		}
	}
	if len(old) > 0 && away == "" {
		steps.Add(finding.OldKey.New(finding.Values{"who": allHave(len(living)), "key": newest, "old_keys": strings.Join(old, " and ")}))
	} else if len(old) > 0 {
		steps.Add(finding.OldKeyLater.New(finding.Values{"who": allHave(len(living)), "key": newest, "old_keys": strings.Join(old, " and "), "agents": away}))
	}
	return steps
}

// newestKey returns the key that all agents should end up with: the last one in the key files.
// During a rotation some agents lack it. newestKey returns "" if there are no keys.
func newestKey(own []string, seen []Seen) (newest string) {
	if len(own) > 0 {
		newest = own[len(own)-1]
	}
	// Follow the key files from key to newer key. The loop is bounded, because files that list keys
	// in different orders would form a cycle.
	for range seen {
		before := newest
		for _, a := range seen {
			if n := len(a.Keys); a.Alive && n > 0 && (newest == "" || slices.Contains(a.Keys, newest)) {
				newest = a.Keys[n-1]
			}
		}
		if newest == before {
			break
		}
	}
	return newest
}

// allHave returns "this agent has" or "all N running agents have".
func allHave(agents int) string {
	if agents == 1 {
		return "this agent has"
	}
	return fmt.Sprintf("all %d running agents have", agents)
}

// without returns the agents that lack the key with this id.
func without(id string, all []Seen) []Seen {
	return slices.DeleteFunc(slices.Clone(all), func(a Seen) bool { return slices.Contains(a.Keys, id) })
}

func agentNames(all []Seen) (out []string) {
	for _, a := range all {
		out = append(out, a.Name)
	}
	return out
}

// namesMax is how many agents a sentence names.
const namesMax = 5

// some names up to namesMax agents for a message.
func some(agents []Seen) string { return finding.Some(agentNames(agents), namesMax) }
