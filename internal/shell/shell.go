// Package shell keeps text from being interpreted by a shell, in completions and in commands that
// are printed for people to paste. It covers sh, bash, zsh and fish.
package shell

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// IsLiteral reports whether a shell reads word as it is, without quotes. If so, the same holds for
// each of its prefixes, which matters because Tab inserts the common prefix of several matches.
func IsLiteral(word string) bool {
	if word == "" || word[0] == '=' || word[0] == '%' { // zsh expands =ls, and fish %self
		return false
	}
	return utf8.ValidString(word) && !strings.ContainsFunc(word, needsQuotes)
}

func needsQuotes(r rune) bool {
	switch {
	case r < utf8.RuneSelf:
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("_-./:,+@%=", r)
	case unicode.Is(unicode.Join_Control, r): // part of Persian and Indic words
		return false
	}
	return !unicode.IsPrint(r) || unicode.Is(unicode.Quotation_Mark, r) // PowerShell takes curly quotes for quotes
}

// escapes puts backslashes outside the quotes too, because fish interprets them inside.
var escapes = strings.NewReplacer(`'`, `'\''`, `\`, `'\\'`)

// Quote returns text as one word of a command line. Do not use %q for that: a shell expands $(...)
// between double quotes.
func Quote(text string) string {
	if IsLiteral(text) {
		return text
	}
	return "'" + escapes.Replace(text) + "'"
}
