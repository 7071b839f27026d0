package policy

import (
	"fmt"
	"maps"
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
	s := newSearch(p)
	var earlier rule // allows what any rule so far allows
	for i, r := range p.rules {
		if earlier.allowsMore(&r) != "" { // spares the search
			hiders, _ := s.hiders(i) // Remarks names the rules that are not compared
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

// hiddenRules returns warnings about rules that never decide, and one for all that were not compared.
func (p *Policy) hiddenRules() (remarks []string) {
	s := newSearch(p)
	var skipped []int
	for i, r := range p.rules {
		switch hiders, compared := s.hiders(i); {
		case !compared:
			skipped = append(skipped, i)
		case len(hiders) > 0:
			remarks = append(remarks, p.neverDecides(&r, hiders)+": "+unhide(hiders))
		}
	}
	remarks = yamldoc.Warnings(p.file, remarks)
	if len(skipped) > 0 {
		remarks = append(remarks, fmt.Sprintf("%s: it takes too many comparisons to check whether earlier rules hide the rules in lines %s: "+
			"check their order yourself, or use shorter lists, and patterns that differ before their first wildcard", p.file, p.lineRanges(skipped)))
	}
	return remarks
}

// lineRanges returns the lines of the rules with these sorted indexes, as in "2, 8 to 20".
func (p *Policy) lineRanges(indexes []int) string {
	var ranges []string
	for len(indexes) > 0 {
		n := 1
		for n < len(indexes) && indexes[n] == indexes[0]+n {
			n++
		}
		first, last := p.rules[indexes[0]].line, p.rules[indexes[n-1]].line
		text := strconv.Itoa(first)
		if last != first {
			text += " to " + strconv.Itoa(last)
		}
		ranges, indexes = append(ranges, text), indexes[n:]
	}
	return strings.Join(slices.Compact(ranges), ", ")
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

// The search for hidden rules is bounded by steps, so that a busy host finds the same as an idle one.
// A step is about one comparison of two short words.
const (
	// ownSteps is what each rule may take, whatever the rules before it took. Usual rules need a few.
	ownSteps = 300
	// sharedSteps is what all rules together may take beyond that.
	sharedSteps = 5_000_000
)

// A search compares the rules of a policy with those before them.
type search struct {
	policy *Policy
	shared int // what is left of sharedSteps
	left   int // the steps that are left for the current rule; negative if it needs more
}

func newSearch(p *Policy) *search { return &search{policy: p, shared: sharedSteps} }

// hiders returns the earlier rules that together fit every caller and lock of rule i, in their order. It
// returns none if they leave something for it to decide, or if the steps run out: then compared is false.
// A group hides none of its users, because each process has its own list of groups.
func (s *search) hiders(i int) (hiders []*rule, compared bool) {
	s.left = s.shared + ownSteps
	defer func() { s.shared = max(0, min(s.shared, s.left)) }()
	rules, x, found := s.policy.rules, s.policy.ruleIndex, map[int]bool{}
	var lists [][]entry
	for _, who := range rules[i].who {
		keys, verdicts := x.widerKeys(who), map[*selector]bool{}
		for _, pattern := range orAllLocks(rules[i].locks) {
			lists = x.lists(lists[:0], pattern, keys)
			s.left -= len(x.lockLengths) + len(lists)
			first := i
			includesPattern := func(own string) bool { return s.spend(own, pattern) && patternIncludes(own, pattern) }
			for _, list := range lists {
				for _, e := range list {
					if e.item >= first || s.left < 0 {
						break
					}
					if s.anyIncludes(e.who, who, verdicts) && slices.ContainsFunc(e.locks, includesPattern) {
						first = e.item
					}
				}
			}
			if s.left < 0 || first == i {
				return nil, s.left >= 0
			}
			found[first] = true
		}
	}
	for _, at := range slices.Sorted(maps.Keys(found)) {
		hiders = append(hiders, &rules[at])
	}
	return hiders, true
}

// anyIncludes reports whether a selector of the list includes who. verdicts has the earlier answers for
// who, by a list's first element, so that a long list is not read again for each lock.
func (s *search) anyIncludes(list []selector, who selector, verdicts map[*selector]bool) bool {
	verdict, known := verdicts[&list[0]]
	if known {
		s.left--
		return verdict
	}
	verdict = slices.ContainsFunc(list, func(own selector) bool { return s.spend(own.value, who.value) && own.includes(who) })
	if len(list) > 1 {
		verdicts[&list[0]] = verdict
	}
	return verdict
}

// spend counts the comparison of two words, and reports whether there are steps left for it.
func (s *search) spend(a, b string) bool {
	s.left -= 1 + len(a)*len(b)/256
	return s.left >= 0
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
