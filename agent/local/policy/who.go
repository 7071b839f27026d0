package policy

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/raftlock/raftlock/fsm"

	"github.com/raftlock/raftlock/internal/typed"
)

// Caller identifies the process that sent a request. It lacks the program's path, which an
// unprivileged agent cannot read.
type Caller struct {
	// TCP is true for a request over --http. Such a caller is anonymous, so no other field is set.
	TCP bool
	// UID is the process's user, and Groups are all its groups.
	UID    uint32
	Groups []uint32
	// Unidentified is true if the kernel cannot tell the user and the groups.
	Unidentified bool
	// Unit is the process's systemd unit, such as "bank.service". Pod is the uid of its
	// Kubernetes pod. They are empty if it has none.
	Unit, Pod string
	// Unplaced is true if the agent cannot see the unit and the pod of the process.
	Unplaced bool
}

// String describes the caller for error messages.
func (c Caller) String() string {
	switch {
	case c.TCP:
		return "a caller over TCP (http)"
	case c.Unidentified:
		return "an unidentified caller"
	case c.Pod != "":
		return fmt.Sprintf("user %d in pod %s", c.UID, c.Pod)
	case c.Unit != "":
		return fmt.Sprintf("user %d in %s", c.UID, c.Unit)
	}
	return fmt.Sprintf("user %d", c.UID)
}

// kind is the prefix of a selector, such as "user" in "user:bank". anyone and http take no value.
type kind string

const (
	anyone kind = "anyone"
	http   kind = "http"
	user   kind = "user"
	group  kind = "group"
	unit   kind = "unit"
	pod    kind = "pod"
)

// selector is one entry of a rule's "who" list, such as "user:bank".
type selector struct {
	line int
	kind kind
	// value is a pattern for a unit or a pod, and a name or number for a user or a group.
	value string
	// id is the uid or gid. It is valid only if answered is true.
	id       ID
	answered bool
}

// Name is the name of a user or a group in a policy.
type Name struct {
	Group bool
	Name  string
}

// String returns the name as it is in the file.
func (n Name) String() string {
	if n.Group {
		return string(group) + ":" + n.Name
	}
	return string(user) + ":" + n.Name
}

// ID is the result of looking up a Name: its uid or gid, if it exists.
type ID struct {
	Number uint32
	Exists bool
}

// String returns the selector as it is in the file.
func (s selector) String() string {
	if s.value == "" {
		return string(s.kind)
	}
	return string(s.kind) + ":" + typed.Printable(s.value)
}

// isMissing reports whether the host does not know the user or group.
func (s selector) isMissing() bool { return s.answered && !s.id.Exists }

// answer is the result of a match: yes, no, or maybe if the agent cannot tell.
type answer uint8

const (
	no answer = iota
	maybe
	yes
)

func answerOf(is bool) answer {
	if is {
		return yes
	}
	return no
}

// fitsAny reports whether any selector matches the caller. If the result is maybe, why explains it.
func fitsAny(who []selector, c *Caller) (fits answer, why string) {
	for i := range who {
		switch who[i].fits(c) {
		case yes:
			return yes, ""
		case maybe:
			if fits == no {
				fits, why = maybe, who[i].doubt(c)
			}
		}
	}
	return fits, why
}

func (s *selector) fits(c *Caller) answer {
	switch {
	case s.kind == anyone:
		return yes
	case s.kind == http || c.TCP:
		return answerOf(s.kind == http && c.TCP)
	case (s.kind == unit || s.kind == pod) && c.Unplaced, (s.kind == user || s.kind == group) && (!s.answered || c.Unidentified):
		return maybe
	}
	switch s.kind {
	case user:
		return answerOf(s.id.Exists && s.id.Number == c.UID)
	case group:
		return answerOf(s.id.Exists && slices.Contains(c.Groups, s.id.Number))
	case unit:
		return answerOf(c.Unit != "" && fsm.Matches(s.value, c.Unit))
	}
	return answerOf(c.Pod != "" && fsm.Matches(s.value, c.Pod))
}

// doubt explains why the agent cannot tell whether s matches a caller.
func (s *selector) doubt(c *Caller) string {
	if s.kind == unit || s.kind == pod {
		return fmt.Sprintf("the agent does not know in which %s the process runs", s.kind)
	}
	if c.Unidentified {
		return "this host's kernel does not tell who connects"
	}
	return fmt.Sprintf("the lookup of %s failed on this host", s)
}

// Names returns the user and group names in the policy, for the caller to resolve for WithIDs.
func (p *Policy) Names() []Name {
	names := map[Name]struct{}{}
	for _, who := range p.selectors() {
		for _, s := range who {
			if name, ok := s.name(); ok {
				names[name] = struct{}{}
			}
		}
	}
	return slices.SortedFunc(maps.Keys(names), func(a, b Name) int { return strings.Compare(a.String(), b.String()) })
}

// selectors returns the "who" of each rule and of each quota.
func (p *Policy) selectors() (all [][]selector) {
	for _, r := range p.rules {
		all = append(all, r.who)
	}
	for _, q := range p.quotas {
		all = append(all, q.who)
	}
	return all
}

// name returns the name of a user or group that is not written as a number.
func (s *selector) name() (Name, bool) {
	if s.kind != user && s.kind != group {
		return Name{}, false
	}
	_, isNumber := number(s.value)
	return Name{s.kind == group, s.value}, !isNumber
}

// WithIDs returns a copy of the policy with its user and group names resolved. A name missing from
// ids counts as a failed lookup.
func (p *Policy) WithIDs(ids map[Name]ID) *Policy {
	out := *p
	out.rules, out.quotas = slices.Clone(p.rules), slices.Clone(p.quotas)
	for i := range out.rules {
		out.rules[i].who = withIDs(out.rules[i].who, ids)
	}
	for i := range out.quotas {
		out.quotas[i].who = withIDs(out.quotas[i].who, ids)
	}
	out.buildIndexes()
	return &out
}

func withIDs(who []selector, ids map[Name]ID) []selector {
	who = slices.Clone(who)
	for i := range who {
		if name, ok := who[i].name(); ok {
			who[i].id, who[i].answered = ids[name]
		}
	}
	return who
}
