package daemon

import (
	"context"
	"fmt"
	"strconv"

	"github.com/raftlock/raftlock/uds/limit"
)

// Bound is a limit that can be switched off with unbounded. 0 does not switch it
// off.
type Bound int

// unbounded switches a Bound off. As text it is "off".
const unbounded Bound = limit.Off

// String writes it as Set reads it.
func (b Bound) String() string {
	if b == unbounded {
		return "off"
	}
	return strconv.Itoa(int(b))
}

// Set reads a number or "off".
func (b *Bound) Set(text string) error {
	if text == "off" {
		*b = unbounded
		return nil
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 0 {
		return fmt.Errorf("%q: give a number, or off", text)
	}
	*b = Bound(n)
	return nil
}

// Type names it in a flag's help.
func (*Bound) Type() string { return "number|off" }

func (o Options) validateLimits(bad complain) {
	for _, l := range []struct {
		flag string
		b    Bound
	}{{"--limit-rate", o.LimitRate}, {"--limit-burst", o.LimitBurst}, {"--limit-concurrent", o.LimitConcurrent}} {
		bad(l.b < 1 && l.b != unbounded, "%s %s would refuse every request: give 1 or more, or off", l.flag, l.b)
	}
	bad(o.LimitBurst == unbounded && o.LimitRate != unbounded, "--limit-burst off with --limit-rate %s: give a number, or switch the rate off too", o.LimitRate)
}

func (o Options) limits() limit.Config {
	return limit.Config{Rate: int(o.LimitRate), Burst: int(o.LimitBurst), Concurrent: int(o.LimitConcurrent)}
}

// requestMemory lets the services use the account of the connection on which a request arrived.
type requestMemory struct{}

func (requestMemory) Full(ctx context.Context) error   { return limit.Full(ctx) }
func (requestMemory) Count(ctx context.Context, n int) { limit.Count(ctx, n) }
