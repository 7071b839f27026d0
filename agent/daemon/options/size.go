package options

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
)

// Size is a flag for a number of bytes, which also accepts "off" (noSize).
type Size int64

const (
	noSize Size = 0
	// dataDirSizeMin has room for the journal, a short log and some thousand locks.
	dataDirSizeMin Size = 32 << 20
)

// sizePattern matches a number and its unit, in lower case.
var sizePattern = regexp.MustCompile(`^(\d+(?:\.\d+)?)\s*([kmgt])(i?)b?$`)

// String implements pflag.Value.
func (s Size) String() string {
	if s == noSize {
		return "off"
	}
	if s%1000 == 0 && s%(1<<20) != 0 {
		return strconv.FormatFloat(float64(s)/1e6, 'f', -1, 64) + "MB"
	}
	return strconv.FormatFloat(float64(s)/(1<<20), 'f', -1, 64) + "MiB"
}

// Set reads a size or "off". As in Kubernetes, M is 1000 x 1000 and Mi is 1024 x 1024. Where a quota
// tool means the second by M, the size is a little too small, which is the safe side.
func (s *Size) Set(text string) error {
	if strings.EqualFold(text, "off") {
		*s = noSize
		return nil
	}
	bytes := bytesOf(text)
	if bytes < 1 || bytes >= math.MaxInt64 {
		return fmt.Errorf("%.40q is not a size: give a positive number with a unit, such as 500MiB or 1.5GB, or off", text)
	}
	*s = Size(bytes)
	return nil
}

// bytesOf returns 0 if the text is not a size.
func bytesOf(text string) float64 {
	parts := sizePattern.FindStringSubmatch(strings.ToLower(text))
	if parts == nil {
		return 0
	}
	number, _ := strconv.ParseFloat(parts[1], 64) // too many digits give infinity
	base, power := 1000.0, 1+strings.Index("kmgt", parts[2])
	if parts[3] == "i" {
		base = 1024
	}
	return number * math.Pow(base, float64(power))
}

// Type implements pflag.Value.
func (*Size) Type() string { return "size|off" }
