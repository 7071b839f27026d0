package policy

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/internal/yamldoc"
)

// Check returns an error with a line for each rule that never decides, if a rule that hides it allows
// more: the policy would then give more access than it says. Call it on a policy returned by WithIDs.
func (p *Policy) Check() error {
	var errs []error
	var earlier rule // allows what any rule so far allows
	for i, r := range p.rules {
		if earlier.allowsMore(&r) != "" { // spares the search
			hiders := r.hiddenBy(p.rules[:i])
			if at := slices.IndexFunc(hiders, func(h *rule) bool { return h.allowsMore(&r) != "" }); at >= 0 {
				errs = append(errs, fmt.Errorf("%s, and line %d allows %s: %s", p.neverDecides(&r, hiders), hiders[at].line, hiders[at].allowsMore(&r), unhide(hiders)))
			}
		}
		if r.allowsMore(&earlier) != "" {
			earlier.may = append(earlier.may, r.may...)
		}
	}
	return yamldoc.Join(p.file, errs)
}

// allowsMore returns a verb that r allows and other does not, or "" if there is none.
func (r *rule) allowsMore(other *rule) Verb {
	for _, v := range Verbs {
		if r.allows(v) && !other.allows(v) {
			return v
		}
	}
	return ""
}

// hiddenRules returns a warning for each rule that never decides.
func (p *Policy) hiddenRules() (remarks []string) {
	for i, r := range p.rules {
		if hiders := r.hiddenBy(p.rules[:i]); len(hiders) > 0 {
			remarks = append(remarks, p.neverDecides(&r, hiders)+": "+unhide(hiders))
		}
	}
	return remarks
}

func (p *Policy) neverDecides(r *rule, hiders []*rule) string {
	earlier := "the rule in line %s comes first and fits"
	if len(hiders) > 1 {
		earlier = "the rules in lines %s come first and fit"
	}
	return fmt.Sprintf("%s:%d: this rule never decides anything, because "+earlier+" all its callers and locks", p.file, r.line, linesOf(hiders))
}

func unhide(hiders []*rule) string {
	return fmt.Sprintf("move it above line %d, or delete it", hiders[0].line)
}

// hiddenBy returns the earlier rules that together fit every caller and lock of r, in their order. It
// returns nil if they leave something for r to decide. A group hides none of its users, because each
// process has its own list of groups.
func (r *rule) hiddenBy(earlier []rule) (hiders []*rule) {
	var found []int
	for _, who := range r.who {
		for _, pattern := range r.patterns() {
			i := slices.IndexFunc(earlier, func(e rule) bool { return e.includes(who, pattern) })
			if i < 0 {
				return nil
			}
			found = append(found, i)
		}
	}
	slices.Sort(found)
	for _, i := range slices.Compact(found) {
		hiders = append(hiders, &earlier[i])
	}
	return hiders
}

// includes reports whether r fits every caller that who selects, for every lock that pattern matches.
func (r *rule) includes(who selector, pattern string) bool {
	return slices.ContainsFunc(r.who, func(s selector) bool { return s.includes(who) }) &&
		slices.ContainsFunc(r.patterns(), func(own string) bool { return patternIncludes(own, pattern) })
}

// patterns returns the rule's locks, or the pattern for all locks if it names none.
func (r *rule) patterns() []string {
	if len(r.locks) == 0 {
		return []string{"*"}
	}
	return r.locks
}

// includes reports whether s fits every caller that other fits.
func (s selector) includes(other selector) bool {
	switch {
	case s.kind == anyone:
		return true
	case s.kind != other.kind:
		return false
	case s.kind == unit || s.kind == pod:
		return patternIncludes(s.value, other.value)
	}
	return s.value == other.value || s.id.Exists && s.id == other.id
}

// patternIncludes reports whether wide matches every name that narrow matches. It matches narrow as
// if that were a name, and says no if it cannot be sure.
func patternIncludes(wide, narrow string) bool {
	if wide == narrow {
		return true
	}
	if strings.HasSuffix(wide, "*") {
		narrow = strings.TrimRight(narrow, "*") // wide allows any ending
	}
	if strings.Contains(wide, "?") && strings.Contains(narrow, "*") {
		return false // the ? would match the *, although that stands for any number of characters
	}
	return fsm.Matches(wide, narrow)
}

// linesOf returns the lines of the rules, as in "2, 5, 8".
func linesOf(rules []*rule) string {
	words := make([]string, len(rules))
	for i, r := range rules {
		words[i] = strconv.Itoa(r.line)
	}
	return strings.Join(slices.Compact(words), ", ")
}
