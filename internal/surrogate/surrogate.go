// Package surrogate finds half of a UTF-16 surrogate pair in JSON. encoding/json silently replaces it by U+FFFD, so two
// different names would become the same lock.
package surrogate

import "strconv"

// Half returns the first \uXXXX escape of a JSON text that is a surrogate without its partner.
func Half(text []byte) (half uint64, found bool) {
	for i := 0; i < len(text); i++ {
		if text[i] != '\\' {
			continue
		}
		i++
		high, ok := escape(text, i)
		if !ok || high < 0xd800 || high > 0xdfff {
			continue
		}
		low, ok := escape(text, i+6)
		if high > 0xdbff || !ok || text[i+5] != '\\' || low < 0xdc00 || low > 0xdfff {
			return high, true
		}
		i += 6
	}
	return 0, false
}

// escape returns the value of the \uXXXX escape whose "u" is text[i]. It reports false if there is
// no such escape.
func escape(text []byte, i int) (uint64, bool) {
	if i+5 > len(text) || text[i] != 'u' {
		return 0, false
	}
	n, err := strconv.ParseUint(string(text[i+1:i+5]), 16, 16)
	return n, err == nil
}
