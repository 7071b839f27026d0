package policy

import (
	"fmt"
	"slices"

	"github.com/raftlock/raftlock/fsm"
)

// Verb is a permission that a rule can grant.
type Verb string

// The verbs of a policy.
const (
	// Take includes Read.
	Take         Verb = "take"
	Read         Verb = "read"
	ForceRelease Verb = "force-release"
)

// Verbs has all verbs.
var Verbs = []Verb{Take, Read, ForceRelease}

// Policy is a parsed policy file. It is immutable, and safe for concurrent use.
type Policy struct {
	file   string
	rules  []rule
	quotas []quota
	typos  []string // warnings about patterns; see Remarks

	ruleIndex, quotaIndex *index
}

// rule is one item of the file's list of rules.
type rule struct {
	line  int
	locks []string // patterns; none: every lock
	who   []selector
	may   []Verb
}

// Decision is the result of a permission check.
type Decision struct {
	Allowed bool
	// Verb and Lock are what was asked for.
	Verb Verb
	Lock string
	// Line is the line of the rule that decided, or 0 if no rule fits.
	Line int

	file   string
	caller Caller
	doubt  doubt
}

// doubt records a rule that might have changed the decision, and why the agent could not tell
// whether it matches the caller.
type doubt struct {
	line int
	why  string
}

// Decide answers whether a caller may do something with a lock.
func (p *Policy) Decide(c Caller, v Verb, lock string) Decision {
	d := Decision{file: p.file, caller: c, Verb: v, Lock: lock}
	for i := range p.ruleIndex.items(&c, lock) {
		r := &p.rules[i]
		fits, why := fitsAny(r.who, &c)
		if fits == maybe && (d.doubt.why == "" || !r.allows(v)) {
			d.doubt = doubt{r.line, why}
		}
		switch allows := r.allows(v); {
		case fits == no, fits == maybe && allows:
		default:
			d.Allowed, d.Line = allows, r.line
			return d
		}
	}
	return d
}

func (r *rule) allows(v Verb) bool {
	return slices.Contains(r.may, v) || v == Read && slices.Contains(r.may, Take)
}

// covers reports whether a lock's name matches one of the patterns.
func covers(patterns []string, lock string) bool {
	return len(patterns) == 0 || slices.ContainsFunc(patterns, func(p string) bool { return fsm.Matches(p, lock) })
}

// String says what was decided, and by which rule. An example is "user 1000 may not take
// bank/ledger: /etc/raftlock/policy.yaml:7 refuses it".
func (d Decision) String() string {
	may, does := "may not", "refuses"
	if d.Allowed {
		may, does = "may", "allows"
	}
	text := fmt.Sprintf("%s %s %s %s: %s:%d %s it", d.caller, may, d.Verb, d.Lock, d.file, d.Line, does)
	if d.Line == 0 {
		text = fmt.Sprintf("%s %s %s %s: no rule in %s allows it", d.caller, may, d.Verb, d.Lock, d.file)
	}
	switch {
	case d.Allowed || d.doubt.why == "":
	case d.doubt.line == d.Line:
		text += ", because " + d.doubt.why
	default:
		text += fmt.Sprintf(". Line %d might, but %s", d.doubt.line, d.doubt.why)
	}
	return text
}
