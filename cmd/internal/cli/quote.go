package cli

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// plain replaces characters that are not printable. The text comes from other users and
// could otherwise control the terminal. For text that people type back in, use quoteName.
func plain(s string) string {
	return strings.Map(func(r rune) rune {
		if !strconv.IsPrint(r) {
			return '\uFFFD'
		}
		return r
	}, s)
}

// quoteName formats a lock's name, an owner or metadata so that it can be copied from a terminal.
// If all of it is visible, it stays as it is, because scripts parse the output. Otherwise it gets the
// shell's $'...' quotes, as does a name that looks quoted.
func quoteName(name string) string {
	if !strings.ContainsFunc(name, invisible) && strings.Trim(name, " ") == name && !strings.HasPrefix(name, "$'") {
		return name
	}
	var b strings.Builder
	for rest := name; rest != ""; {
		r, size := utf8.DecodeRuneInString(rest)
		switch {
		case r == '\\':
			b.WriteString(`\\`)
		case r == '\'':
			b.WriteString(`\047`) // in dash, which has no $'...', \' would end the quotes
		case invisible(r) || r == utf8.RuneError:
			for _, c := range []byte(rest[:size]) {
				fmt.Fprintf(&b, `\%03o`, c) // \u depends on the locale, and shells disagree on where \x ends
			}
		default:
			b.WriteString(rest[:size])
		}
		rest = rest[size:]
	}
	return "$'" + b.String() + "'"
}

// invisible reports whether a terminal shows r as nothing, or as a space that it is not.
func invisible(r rune) bool {
	const blankBraille = '\u2800'
	return !strconv.IsPrint(r) || r == blankBraille || unicode.Is(unicode.Other_Default_Ignorable_Code_Point, r)
}
