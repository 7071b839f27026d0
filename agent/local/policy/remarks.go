package policy

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode"
)

// Remarks returns warnings about rules that are valid but probably mistakes. Call it on a policy
// returned by WithIDs.
func (p *Policy) Remarks() []string {
	remarks := slices.Clone(p.typos)
	for _, who := range p.selectors() {
		for _, s := range who {
			if !s.isMissing() {
				continue
			}
			remark := fmt.Sprintf("%s:%d: %s does not exist on this host, so it fits nobody here", p.file, s.line, s)
			if typo := typoIn(s.value); typo != "" {
				remark += ". It " + typo
			}
			remarks = append(remarks, remark)
		}
	}
	return append(remarks, p.hiddenRules()...)
}

// The functions below detect probable typos in patterns, which would silently disable a deny rule.
// Each returns the end of the sentence "the pattern ...", or "" if the pattern looks right.

// typoIn detects suspicious characters, such as commas from a list without brackets, or curly
// quotes.
func typoIn(text string) string {
	for _, r := range text {
		switch {
		case r == ',' || r == ';':
			return fmt.Sprintf("has %q, which separates nothing here: write a list as [a, b]", r)
		case r == ' ':
			return "has a space: delete it, or write a list as [a, b]"
		case unicode.Is(unicode.Quotation_Mark, r) || r == '`':
			return fmt.Sprintf("has the quotation mark %c as a part of the name: use straight quotes around the whole word, or none", r)
		case !unicode.IsPrint(r) || unicode.In(r, unicode.Variation_Selector, unicode.Other_Default_Ignorable_Code_Point):
			return fmt.Sprintf("has the invisible character %U: delete it", r)
		case r > unicode.MaxASCII && unicode.In(r, unicode.P, unicode.Sm, unicode.Sk), r == unicode.ReplacementChar:
			return fmt.Sprintf("has %#U, which is not ASCII: type it again", r)
		case strings.ContainsRune("[]{}|^", r):
			return fmt.Sprintf("has %q, which matches only itself: the wildcards are * and ?", r)
		}
	}
	return ""
}

func typoInLocks(pattern string) string {
	switch typo := typoIn(pattern); {
	case typo != "":
		return typo
	case pattern == ".*" || strings.Contains(pattern, "/.*") || strings.HasSuffix(pattern, "$") || strings.Contains(pattern, `\`):
		return "looks like a regular expression: the wildcards are * and ?, and nothing is escaped"
	case strings.HasSuffix(pattern, "/"):
		return "matches one name, and is not a prefix: end it with *"
	case strings.HasPrefix(pattern, "!"):
		return "begins with !, which negates nothing: put a rule for these locks first"
	case strings.HasPrefix(pattern, "-"):
		return "begins with a dash: in a list, a space follows the dash"
	case strings.Contains(pattern, "*#"):
		return "has a #: a comment begins after a space"
	}
	return ""
}

func typoInPod(pattern string) string {
	if strings.Trim(pattern, "0123456789abcdef-*?") == "" {
		return ""
	}
	return cmp.Or(typoIn(pattern), "is not a pod's uid: write its metadata.uid in lower case, not its name")
}
