package policy

import (
	"errors"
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

// Parse reads a policy. file is the name of the file, for errors and decisions. The error has
// a line for each mistake. Each begins with the file and the line number, and says what to
// write instead.
func Parse(file, text string) (*Policy, error) {
	r := &reader{file: file}
	top, err := fileFormat.Parse(file, text)
	if err != nil {
		return nil, err
	}
	if yamldoc.IsEmpty(top) {
		top = &yaml.Node{Kind: yaml.MappingNode} // a policy without rules
	}
	p := &Policy{file: file}
	r.mapping(top, "a policy", fields{
		"rules": func(n *yaml.Node) {
			for _, item := range r.items(n) {
				p.rules = append(p.rules, r.rule(item))
			}
		},
		"quotas": func(n *yaml.Node) {
			for _, item := range r.items(n) {
				p.quotas = append(p.quotas, r.quota(item))
			}
		},
	}, nil)
	if len(p.rules) == 0 && len(r.errs) == 0 {
		r.fail(top, "there are no rules, so nobody could take a lock: to allow everything, write rules: [{who: anyone, may: [take, read]}]")
	}
	r.refuseTyposThatAllowMore(p.rules)
	p.typos = r.typos
	return p, errors.Join(r.errs...)
}

// reader collects the mistakes of a file.
type reader struct {
	file  string
	errs  []error
	typos []string
	// unquoted has the typos in words without quotes, since the current rule began.
	unquoted []string
}

// warn records a probable typo in word. It does nothing if typo is empty.
func (r *reader) warn(word *yaml.Node, typo string) {
	if typo == "" {
		return
	}
	text := fmt.Sprintf("%s:%d: %q probably matches nothing, because it %s", r.file, word.Line, word.Value, typo)
	r.typos = append(r.typos, text)
	if word.Style&(yaml.SingleQuotedStyle|yaml.DoubleQuotedStyle) == 0 {
		r.unquoted = append(r.unquoted, text)
	}
}

// refuseTyposThatAllowMore makes a rule's typos errors if a later rule allows more, because that one
// would decide in its place. A name that only looks like a typo is written between quotes.
func (r *reader) refuseTyposThatAllowMore(rules []rule) {
	for i, restricting := range rules {
		for _, typo := range restricting.typos {
			if at := slices.IndexFunc(rules[i:], func(later rule) bool { return later.allowsMore(&restricting) != "" }); at >= 0 {
				r.errs = append(r.errs, fmt.Errorf("%s. Line %d allows more, and could decide instead. If the word is right, put it between quotes", typo, rules[i+at].line))
			}
		}
	}
}

func (r *reader) fail(n *yaml.Node, format string, args ...any) {
	r.errs = append(r.errs, fmt.Errorf("%s:%d: %s", r.file, max(n.Line, 1), fmt.Sprintf(format, args...)))
}

// YAML reads a word that begins with "*" as an alias, and a "?" in brackets as the start of a key.
var fileFormat = yamldoc.Format{Typos: []yamldoc.Typo{
	yamldoc.NewTypo(`^[^#"']*(:|-|\[|,)\s*\*`, `has a word that begins with *: put it between quotes, such as "*/x"`),
	yamldoc.NewTypo(`^[^#"']*\[[^#"']*\?`, `has a ? in brackets: put the word between quotes, such as ["db?"]`),
	yamldoc.NewTypo(`^ *\t\s*$`, "is blank, but has a tab: delete it"),
}}

// fields maps each key of a YAML mapping to the function that parses its value.
type fields map[string]func(*yaml.Node)

// mapping parses a YAML mapping. what names the mapping in errors. needed maps each required key to
// a hint for when it is missing.
func (r *reader) mapping(n *yaml.Node, what string, known fields, needed map[string]string) {
	if n.Kind != yaml.MappingNode {
		r.fail(n, "%s must be lines of the form key: value, with the keys %s", what, listed(known))
		return
	}
	seen := map[string]int{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, value := n.Content[i], n.Content[i+1]
		if value.Kind == yaml.AliasNode {
			value = value.Alias
		}
		read := known[key.Value]
		switch before := seen[key.Value]; {
		case read == nil:
			r.fail(key, "unknown key %q: %s", key.Value, meant(key.Value, known, what+" has "+listed(known)))
		case before != 0:
			r.fail(key, "%s is given twice, first in line %d: keep one", key.Value, before)
		case value.ShortTag() == "!!null":
			r.fail(key, "%s has no value: give one, or leave the key out", key.Value)
		default:
			read(value)
		}
		seen[key.Value] = key.Line
		// Count a misspelled key as present, so that it is not also reported as missing.
		seen[typed.Nearest(key.Value, keysOf(known))] = key.Line
	}
	for _, key := range keysOf(needed) {
		if seen[key] == 0 {
			r.fail(n, "%s needs %s: %s", what, key, needed[key])
		}
	}
}

// meant returns a "did you mean" hint for word. If no known word is close, it returns the fallback.
func meant[V any](word string, known map[string]V, otherwise string) string {
	if near := typed.Nearest(strings.ToLower(word), keysOf(known)); near != "" {
		return fmt.Sprintf("did you mean %s?", near)
	}
	return otherwise
}

func keysOf[V any](m map[string]V) []string {
	var keys []string
	for key := range m {
		keys = append(keys, key)
	}
	slices.Sort(keys)
	return keys
}

func listed[V any](m map[string]V) string { return strings.Join(keysOf(m), ", ") }

// items returns the items of a list.
func (r *reader) items(n *yaml.Node) []*yaml.Node {
	if n.Kind != yaml.SequenceNode {
		r.fail(n, "expected a list: begin each item with a dash, as in \"- who: anyone\"")
		return nil
	}
	return n.Content
}

// words returns the words of a list, or a single word.
func (r *reader) words(n *yaml.Node) (words []*yaml.Node) {
	all := []*yaml.Node{n}
	if n.Kind == yaml.SequenceNode {
		all = n.Content
	}
	for _, word := range all {
		if word.Kind == yaml.AliasNode {
			word = word.Alias
		}
		switch {
		case word.Kind == yaml.MappingNode && len(word.Content) == 2:
			r.fail(word, "write %s:%s without a space", word.Content[0].Value, word.Content[1].Value)
		case word.Kind != yaml.ScalarNode || word.ShortTag() == "!!null":
			r.fail(word, "expected one word, or a list of words such as [a, b]")
		default:
			words = append(words, word)
		}
	}
	return words
}

func (r *reader) rule(n *yaml.Node) rule {
	out := rule{line: n.Line}
	r.unquoted = nil
	r.mapping(n, "a rule", fields{
		"locks": func(n *yaml.Node) { out.locks = r.locks(n) },
		"who":   func(n *yaml.Node) { out.who = r.who(n) },
		"may": func(n *yaml.Node) {
			for _, word := range r.words(n) {
				out.may = append(out.may, r.verb(word))
			}
		},
	}, map[string]string{
		"who": "write anyone if the rule is for everybody",
		"may": "write [] if the rule allows nothing",
	})
	out.typos = r.unquoted
	return out
}

func (r *reader) quota(n *yaml.Node) quota {
	out := quota{line: n.Line}
	known := fields{
		"locks": func(n *yaml.Node) { out.locks = r.locks(n) },
		"who":   func(n *yaml.Node) { out.who = r.who(n) },
	}
	limits := map[string]*int{
		"held": &out.held, "kept": &out.kept, "waiting": &out.waiting, "sessions": &out.sessions, "requests-per-second": &out.rate,
	}
	for key, limit := range limits {
		known[key] = func(n *yaml.Node) { *limit = r.limit(n) }
	}
	before := len(r.errs)
	r.mapping(n, "a quota", known, map[string]string{"who": "write anyone if the quota is for each user"})
	if out.held+out.kept+out.waiting+out.sessions+out.rate == 0 && len(r.errs) == before {
		r.fail(n, "this quota limits nothing: give %s", listed(limits))
	}
	return out
}

// limit parses a quota's limit, a positive integer.
func (r *reader) limit(n *yaml.Node) int {
	value, err := strconv.ParseInt(n.Value, 10, 64) // unlike typed.Int, it reads 010 as 10
	if err != nil {
		value, err = typed.Int(n.Value)
	}
	if n.Kind != yaml.ScalarNode || err != nil || value < 1 {
		r.fail(n, "%q is not a limit: write a whole number, 1 or more. To deny all access, use a rule with may: []", n.Value)
	}
	return int(min(value, math.MaxInt))
}

// locks parses a list of lock name patterns.
func (r *reader) locks(n *yaml.Node) (patterns []string) {
	for _, word := range r.words(n) {
		if complaint := command.ValidNameAs("invalid lock name", word.Value); complaint != "" {
			r.fail(word, "%s, got %.60q", complaint, word.Value)
		}
		r.warn(word, typoInLocks(word.Value))
		patterns = append(patterns, word.Value)
	}
	if len(patterns) == 0 && len(r.errs) == 0 {
		r.fail(n, "the list of locks is empty: leave the key out if you mean every lock")
	}
	return patterns
}

// kinds maps each prefix allowed in "who" to a description of the value after the colon.
var kinds = map[string]string{
	string(anyone): "", string(http): "",
	string(user): "a user's name or number", string(group): "a group's name or number",
	string(unit): "a systemd unit, such as bank.service", string(pod): "a pod's uid",
}

// otherKinds maps common wrong prefixes to the right ones.
var otherKinds = map[string]kind{
	"*": anyone, "all": anyone, "any": anyone, "everyone": anyone, "everybody": anyone, "anybody": anyone,
	"uid": user, "gid": group, "service": unit, "tcp": http,
}

func (r *reader) who(n *yaml.Node) (who []selector) {
	for _, word := range r.words(n) {
		first, value, colon := strings.Cut(word.Value, ":")
		s := selector{line: word.Line, kind: kind(first), value: strings.TrimSpace(value)}
		follows, known := kinds[first]
		switch {
		case otherKinds[first] != "":
			s.kind = otherKinds[first]
			r.fail(word, "write %s, not %s", s, word.Value)
		case !known && !colon && typed.Nearest(strings.ToLower(first), []string{string(anyone)}) != "":
			r.fail(word, "%q: did you mean anyone? For a user, write user:%s", word.Value, word.Value)
		case !known && colon:
			r.fail(word, "%q: %s", word.Value, meant(first, kinds, "write user:, group:, unit: or pod: before the name"))
		case !known:
			r.fail(word, "%q: write user:%s, or group:, unit: or pod: before the name", word.Value, word.Value)
		case follows == "" && colon:
			r.fail(word, "%q: write %s alone, without a colon or value", word.Value, first)
		case follows != "" && s.value == "":
			r.fail(word, "%q: %s: must be followed by %s", word.Value, first, follows)
		case (s.kind == user || s.kind == group) && strings.ContainsAny(s.value, "*?"):
			r.fail(word, "%q: a pattern works for units and pods only: list each %s by name, or use a common group", word.Value, first)
		case s.kind == unit && !strings.ContainsAny(s.value, ".*"):
			r.fail(word, "%q: write the unit's whole name, such as unit:%s.service", word.Value, s.value)
		case s.kind == unit:
			r.warn(word, typoIn(s.value))
		case s.kind == pod:
			r.warn(word, typoInPod(s.value))
		}
		if n, ok := number(s.value); ok {
			s.id, s.answered = ID{Number: n, Exists: true}, true
		}
		who = append(who, s)
	}
	if len(who) == 0 && len(r.errs) == 0 {
		r.fail(n, "the list is empty, so it fits nobody: write anyone, or delete the rule")
	}
	return who
}

// number parses a uid or gid.
func number(text string) (uint32, bool) {
	n, err := strconv.ParseUint(text, 10, 32)
	return uint32(n), err == nil
}

// otherVerbs maps common wrong permission names to the right ones, or to "" if the action needs no
// permission.
var otherVerbs = map[string]Verb{
	"acquire": Take, "lock": Take, "write": Take, "get": Read, "list": Read, "ls": Read, "release": "", "renew": "", "unlock": "",
}

func (r *reader) verb(word *yaml.Node) Verb {
	verbs := map[string]bool{}
	for _, v := range Verbs {
		verbs[string(v)] = true
	}
	other, known := otherVerbs[word.Value]
	switch {
	case verbs[word.Value]:
	case known && other == "":
		r.fail(word, "%s is always allowed: leave it out", word.Value)
	case known:
		r.fail(word, "write %s, not %s", other, word.Value)
	default:
		r.fail(word, "unknown permission %q: %s", word.Value, meant(word.Value, verbs, "write take, read or force-release"))
	}
	return Verb(word.Value)
}
