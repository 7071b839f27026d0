package policy

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/raftlock/raftlock/internal/yamldoc"
)

// Remarks returns warnings about rules that are valid but probably mistakes. Call it on a policy
// returned by WithIDs. Each kind is capped by itself, so that none crowds out another.
func (p *Policy) Remarks() []string {
	var missing []string
	named := map[selector]bool{} // aliases repeat them
	for _, who := range p.selectors() {
		for _, s := range who {
			if !s.isMissing() || named[s] {
				continue
			}
			named[s] = true
			remark := fmt.Sprintf("%s:%d: %s does not exist on this host, so it fits nobody here", p.file, s.line, s)
			if typo := typoIn(s.value); typo != "" {
				remark += ". It " + typo
			}
			missing = append(missing, remark)
		}
	}
	return slices.Concat(yamldoc.Warnings(p.file, p.typos), yamldoc.Warnings(p.file, missing), p.hiddenRules())
}

// The functions below detect probable typos in patterns, which would silently disable a deny rule.
// Each returns the end of the sentence "the pattern ...", or "" if the pattern looks right.

// typoIn finds a character that is rare in names, such as the comma of a list without brackets.
func typoIn(text string) string {
	for _, r := range text {
		if strings.ContainsRune(" ,;`'\"[]{}|^\ufffd", r) || !unicode.IsPrint(r) || r > unicode.MaxASCII && unicode.In(r, oddCharacters...) {
			return fmt.Sprintf("has %#U as a part of the name: write a list as [a, b], and use only straight quotes and the wildcards * and ?", r)
		}
	}
	return ""
}

var (
	oddCharacters = []*unicode.RangeTable{unicode.P, unicode.Sm, unicode.Sk, unicode.Variation_Selector, unicode.Other_Default_Ignorable_Code_Point}
	// otherSyntax matches what means something in regular expressions, prefixes, lists and comments.
	otherSyntax = regexp.MustCompile(`^\.\*$|/\.\*|[$/]$|\\|^[!-]|\*#`)
)

func typoInLocks(pattern string) string {
	if found := otherSyntax.FindString(pattern); found != "" {
		return fmt.Sprintf("has %q, in which only the wildcards * and ? have a meaning: write a pattern such as bank/*", found)
	}
	return typoIn(pattern)
}

func typoInPod(pattern string) string {
	if strings.Trim(pattern, "0123456789abcdef-*?") == "" {
		return ""
	}
	return cmp.Or(typoIn(pattern), "is not a pod's uid: write its metadata.uid in lower case, not its name")
}
