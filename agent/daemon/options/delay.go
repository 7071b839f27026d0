package options

import (
	"fmt"
	"time"
)

// Delay is a duration flag that also accepts "off". 0 does not mean off.
type Delay time.Duration

// Never is the Delay for "off".
const Never Delay = -1

// String implements pflag.Value.
func (d Delay) String() string {
	if d == Never {
		return "off"
	}
	return time.Duration(d).String()
}

// Set parses a duration or "off".
func (d *Delay) Set(text string) error {
	if text == "off" {
		*d = Never
		return nil
	}
	length, err := time.ParseDuration(text)
	if err != nil || length < 0 {
		return fmt.Errorf("%q: must be a duration such as 10m, or \"off\"", text)
	}
	*d = Delay(length)
	return nil
}

// Type implements pflag.Value.
func (*Delay) Type() string { return "duration|off" }
