package policy

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/typed"
	"github.com/raftlock/raftlock/internal/yamldoc"
)

// Parse reads a policy. file is the name of the file, for errors and decisions.
func Parse(file, text string) (*Policy, error) {
	w, top, err := yamldoc.Parse(file, text)
	if err != nil {
		return nil, err
	}
	r := &reader{Walker: w, policy: &Policy{file: file}, checked: map[wordPattern]string{}}
	p := r.policy
	r.Fields(top, yamldoc.Fields{
		"rules": func(n *yaml.Node) {
			for _, item := range r.List(n) {
				p.rules = append(p.rules, r.rule(item))
			}
			r.refuseTyposThatAllowMore()
		},
		"quotas": func(n *yaml.Node) {
			for _, item := range r.List(n) {
				p.quotas = append(p.quotas, r.quota(item))
			}
		},
	})
	if len(p.rules) == 0 && r.Mistakes() == 0 {
		r.Fail(top, "there are no rules, so nobody could take a lock: to allow everything, write rules: [{who: anyone, may: [take, read]}]")
	}
	if err := r.Err(); err != nil {
		return nil, err
	}
	p.buildIndexes()
	return p, nil
}

// reader fills a policy from its file.
type reader struct {
	*yamldoc.Walker
	policy *Policy
	// unquoted has, for each rule so far, the typos in its words without quotes.
	unquoted [][]typo
	// recent has those since the current rule began.
	recent []typo
	// checked has the text of each pattern's typo, or "", so that aliases repeat neither the search nor the warning.
	checked map[wordPattern]string
}

// A wordPattern is a pattern with the word of the file that has it.
type wordPattern struct {
	word    *yaml.Node
	pattern string
}

// A typo is a word that probably matches nothing.
type typo struct {
	word *yaml.Node
	text string
}

// warn records a probable typo in a word's pattern, if findTypo gives a reason.
func (r *reader) warn(word *yaml.Node, pattern string, findTypo func(pattern string) string) {
	key := wordPattern{word, pattern}
	text, known := r.checked[key]
	if !known {
		if reason := findTypo(pattern); reason != "" {
			text = fmt.Sprintf("%q probably matches nothing, because it %s", word.Value, reason)
			r.policy.typos = append(r.policy.typos, fmt.Sprintf("%s:%d: %s", r.policy.file, word.Line, text))
		}
		r.checked[key] = text
	}
	if text != "" && word.Style&(yaml.SingleQuotedStyle|yaml.DoubleQuotedStyle) == 0 {
		r.recent = append(r.recent, typo{word, text})
	}
}

// refuseTyposThatAllowMore makes a rule's typos errors if a later rule allows more, because that one
// would decide in its place. A name that only looks like a typo is written between quotes.
func (r *reader) refuseTyposThatAllowMore() {
	rules := r.policy.rules
	next := map[Verb]int{} // the first rule from the current one on that allows the verb
	for i, typos := range r.unquoted {
		at := len(rules)
		for _, v := range Verbs {
			for next[v] < len(rules) && (next[v] < i || !rules[next[v]].allows(v)) {
				next[v]++
			}
			if next[v] > i {
				at = min(at, next[v])
			}
		}
		if at == len(rules) {
			continue
		}
		for _, t := range typos {
			r.Fail(t.word, "%s. Line %d allows more, and could decide instead. If the word is right, put it between quotes", t.text, rules[at].line)
		}
	}
}

func (r *reader) rule(n *yaml.Node) rule {
	out := rule{line: n.Line}
	r.recent = nil
	before := r.Mistakes()
	r.Fields(n, yamldoc.Fields{
		"locks": func(n *yaml.Node) { out.locks = r.locks(n) },
		"who":   func(n *yaml.Node) { out.who = r.who(n) },
		"may":   func(n *yaml.Node) { out.may = r.verbs(n) },
	})
	switch {
	case r.Mistakes() > before: // a missing key may only be misspelt
	case out.who == nil:
		r.Fail(n, "a rule needs who: write anyone if the rule is for everybody")
	case out.may == nil:
		r.Fail(n, "a rule needs may: write [] if the rule allows nothing")
	}
	r.unquoted = append(r.unquoted, r.recent)
	return out
}

func (r *reader) quota(n *yaml.Node) quota {
	out := quota{line: n.Line}
	before := r.Mistakes()
	r.Fields(n, yamldoc.Fields{
		"locks":               func(n *yaml.Node) { out.locks = r.locks(n) },
		"who":                 func(n *yaml.Node) { out.who = r.who(n) },
		"held":                func(n *yaml.Node) { out.held = r.limit(n) },
		"kept":                func(n *yaml.Node) { out.kept = r.limit(n) },
		"waiting":             func(n *yaml.Node) { out.waiting = r.limit(n) },
		"sessions":            func(n *yaml.Node) { out.sessions = r.limit(n) },
		"requests-per-second": func(n *yaml.Node) { out.rate = r.limit(n) },
	})
	switch {
	case r.Mistakes() > before: // a missing key may only be misspelt
	case out.who == nil:
		r.Fail(n, "a quota needs who: write anyone if the quota is for each user")
	case out.held+out.kept+out.waiting+out.sessions+out.rate == 0:
		r.Fail(n, "this quota limits nothing: give held, kept, requests-per-second, sessions or waiting")
	}
	return out
}

// limit parses a quota's limit, a positive integer.
func (r *reader) limit(n *yaml.Node) int {
	value, err := strconv.ParseInt(n.Value, 10, 64) // unlike typed.Int, it reads 010 as 10
	if err != nil {
		value, err = typed.Int(n.Value)
	}
	if r.Word(n) && (err != nil || value < 1) {
		r.Fail(n, "%.40q is not a limit: write a whole number, 1 or more. To deny all access, use a rule with may: []", n.Value)
	}
	return int(min(value, math.MaxInt))
}

// locks parses a list of lock name patterns.
func (r *reader) locks(n *yaml.Node) (patterns []string) {
	for _, word := range r.Words(n) {
		if complaint := command.ValidNameAs("invalid lock name", word.Value); complaint != "" {
			r.Fail(word, "%s, got %.60q", complaint, word.Value)
		}
		r.warn(word, word.Value, typoInLocks)
		patterns = append(patterns, word.Value)
	}
	if isEmptyList(n) {
		r.Fail(n, "the list of locks is empty: leave the key out if you mean every lock")
	}
	return patterns
}

func isEmptyList(n *yaml.Node) bool { return n.Kind == yaml.SequenceNode && len(n.Content) == 0 }

// kinds maps each prefix allowed in "who" to a description of the value after the colon.
var kinds = map[string]string{
	string(anyone): "", string(http): "",
	string(user): "a user's name or number", string(group): "a group's name or number",
	string(unit): "a systemd unit, such as bank.service", string(pod): "a pod's uid",
}

func (r *reader) who(n *yaml.Node) (who []selector) {
	for _, word := range r.Words(n) {
		first, value, colon := strings.Cut(word.Value, ":")
		s := selector{line: word.Line, kind: kind(first), value: strings.TrimSpace(value)}
		follows, known := kinds[first]
		switch {
		case !known:
			r.Fail(word, "%.60q is unknown: write anyone, http, user:NAME, group:NAME, unit:NAME or pod:UID", word.Value)
		case follows == "" && colon:
			r.Fail(word, "%q: write %s alone, without a colon or value", word.Value, first)
		case follows != "" && s.value == "":
			r.Fail(word, "%q: %s: must be followed by %s", word.Value, first, follows)
		case (s.kind == user || s.kind == group) && strings.ContainsAny(s.value, "*?"):
			r.Fail(word, "%q: a pattern works for units and pods only: list each %s by name, or use a common group", word.Value, first)
		case s.kind == unit && !strings.ContainsAny(s.value, ".*"):
			r.Fail(word, "%q: write the unit's whole name, such as unit:%s.service", word.Value, s.value)
		case s.kind == unit:
			r.warn(word, s.value, typoIn)
		case s.kind == pod:
			r.warn(word, s.value, typoInPod)
		}
		if n, ok := number(s.value); ok {
			s.id, s.answered = ID{Number: n, Exists: true}, true
		}
		who = append(who, s)
	}
	if isEmptyList(n) {
		r.Fail(n, "the list is empty, so it fits nobody: write anyone, or delete the rule")
	}
	return who
}

// number parses a uid or gid.
func number(text string) (uint32, bool) {
	n, err := strconv.ParseUint(text, 10, 32)
	return uint32(n), err == nil
}

// verbs parses a list of permissions. The result is never nil.
func (r *reader) verbs(n *yaml.Node) []Verb {
	verbs := []Verb{}
	for _, word := range r.Words(n) {
		switch v := Verb(word.Value); {
		case !slices.Contains(Verbs, v):
			r.Fail(word, "unknown permission %.40q: write take, read or force-release. A holder may always renew and release", word.Value)
		case !slices.Contains(verbs, v): // each decision reads the list
			verbs = append(verbs, v)
		}
	}
	return verbs
}
