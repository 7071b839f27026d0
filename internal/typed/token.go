package typed

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

var zeroFraction = regexp.MustCompile(`\.0+$`)

// Token parses a fencing token. Unlike Int, it refuses an exponent: a token has 16 digits, and programs that
// write one in that form round it.
func Token(text string) (uint64, error) {
	text = strings.TrimSpace(text)
	token, err := strconv.ParseUint(zeroFraction.ReplaceAllString(text, ""), 10, 64)
	switch {
	case err == nil:
		return token, nil
	case exponent.MatchString(text):
		return 0, fmt.Errorf("%.40q has an exponent, so digits were probably lost: keep the token in a string or a 64-bit integer, and give all its digits", text)
	}
	return 0, fmt.Errorf("%.40q is not a token: give the whole number that acquire returned", text)
}
