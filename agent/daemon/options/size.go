package options

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/raftlock/raftlock/internal/typed"
)

// Size is a flag for a number of bytes, which also accepts "off" (noSize).
type Size int64

const (
	noSize Size = 0
	// dataDirSizeMin has room for the journal, a short log and some thousand locks.
	dataDirSizeMin Size = 32 << 20
)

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

// Set reads a size or "off". Where a quota tool means 1024 x 1024 by M, the size
// is a little too small, which is the safe side.
func (s *Size) Set(text string) error {
	if strings.EqualFold(text, "off") {
		*s = noSize
		return nil
	}
	bytes, err := typed.ParseSize(text)
	if err != nil {
		return fmt.Errorf("%w, or off", err)
	}
	*s = Size(bytes)
	return nil
}

// Type implements pflag.Value.
func (*Size) Type() string { return "size|off" }
