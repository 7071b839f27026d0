package policy

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/raftlock/raftlock/fsm"
)

// hiddenRules returns a warning for each rule that never decides, because earlier rules fit all
// its callers and locks. A group hides none of its users, because each process has its own list
// of groups.
func (p *Policy) hiddenRules() (remarks []string) {
	for i, r := range p.rules {
		lines := r.hiddenBy(p.rules[:i])
		if len(lines) == 0 {
			continue
		}
		earlier := "the rule in line %s comes first and fits"
		if len(lines) > 1 {
			earlier = "the rules in lines %s come first and fit"
		}
		remarks = append(remarks, fmt.Sprintf("%s:%d: this rule never decides anything, because "+earlier+" all its callers and locks: move it above line %d, or delete it",
			p.file, r.line, listOf(lines), lines[0]))
	}
	return remarks
}

// hiddenBy returns the sorted lines of the earlier rules that together fit every caller and lock
// of r. It returns nil if they leave something for r to decide.
func (r *rule) hiddenBy(earlier []rule) (lines []int) {
	for _, who := range r.who {
		for _, pattern := range r.patterns() {
			i := slices.IndexFunc(earlier, func(e rule) bool { return e.includes(who, pattern) })
			if i < 0 {
				return nil
			}
			lines = append(lines, earlier[i].line)
		}
	}
	slices.Sort(lines)
	return slices.Compact(lines)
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

// listOf returns numbers as in "2, 5, 8".
func listOf(numbers []int) string {
	words := make([]string, len(numbers))
	for i, n := range numbers {
		words[i] = strconv.Itoa(n)
	}
	return strings.Join(words, ", ")
}
