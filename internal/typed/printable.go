package typed

import (
	"strconv"
	"strings"
	"unicode/utf8"
)

// Printable returns a message with escapes, such as \x1b, for all characters that could control a terminal.
// A message may repeat what somebody has typed. Line feeds stay.
func Printable(message string) string {
	var b strings.Builder
	for message != "" {
		r, size := utf8.DecodeRuneInString(message)
		character := message[:size]
		if r != '\n' && (r == utf8.RuneError || !strconv.IsGraphic(r)) {
			character = strings.Trim(strconv.Quote(character), `"`)
		}
		b.WriteString(character)
		message = message[size:]
	}
	return b.String()
}
