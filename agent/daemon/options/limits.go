package options

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/raftlock/raftlock/internal/typed"
	"github.com/raftlock/raftlock/uds/limit"
)

// Limit is a numeric flag that also accepts "off" (noLimit). 0 does not mean off.
type Limit int

// noLimit switches a Limit off. As text it is "off".
const noLimit Limit = limit.Off

// String implements pflag.Value.
func (b Limit) String() string {
	if b == noLimit {
		return "off"
	}
	return strconv.Itoa(int(b))
}

// Set reads a number or "off".
func (b *Limit) Set(text string) error {
	if strings.EqualFold(text, "off") {
		*b = noLimit
		return nil
	}
	n, err := typed.Int(text)
	if err == nil && n < 0 {
		err = fmt.Errorf("%q is below zero", text)
	}
	if err != nil {
		return fmt.Errorf(`%w; "off" means no limit`, err)
	}
	*b = Limit(n)
	return nil
}

// Type implements pflag.Value.
func (*Limit) Type() string { return "number|off" }

func (o Options) validateLimits(bad complain) {
	for _, l := range []struct {
		flag string
		b    Limit
	}{{"--limit-rate", o.LimitRate}, {"--limit-burst", o.LimitBurst}, {"--limit-concurrent", o.LimitConcurrent}} {
		bad(l.b < 1 && l.b != noLimit, l.flag, "%s would refuse every request: give 1 or more, or off", l.b)
	}
	bad(o.LimitBurst == noLimit && o.LimitRate != noLimit, "--limit-burst", "cannot be off while --limit-rate is %s: set a burst size, or turn both off", o.LimitRate)
}

// Limits returns the per-user limits.
func (o Options) Limits() limit.Config {
	return limit.Config{Rate: int(o.LimitRate), Burst: int(o.LimitBurst), Concurrent: int(o.LimitConcurrent)}
}
