package typed

import (
	"fmt"
	"regexp"
	"strings"
	"time"
)

// Never is the duration that "off" stands for. 0 does not mean off.
const Never time.Duration = -1

// DurationFlag is the pflag.Value of every flag that takes a [Duration].
type DurationFlag struct {
	To *time.Duration
	// BareSeconds reads a number without a unit as seconds, as sleep, timeout and flock do: "5" is 5 s,
	// and "1m30" is 90 s.
	BareSeconds bool
	// Off accepts "off" for [Never], and refuses a negative duration.
	Off bool
}

// bareSeconds matches a number without a unit, alone or after the minutes.
var bareSeconds = regexp.MustCompile(`(^-?|[0-9]m)[0-9.]+$`)

// Set implements pflag.Value.
func (f DurationFlag) Set(text string) error {
	d, err := Duration(text)
	switch seconds, notSeconds := Duration(text + "s"); {
	case f.BareSeconds && notSeconds == nil && bareSeconds.MatchString(text):
		d = seconds
	case f.Off && strings.EqualFold(text, "off"):
		d = Never
	case f.Off && err != nil:
		return fmt.Errorf(`%w; "off" means never`, err)
	case f.Off && d < 0:
		return fmt.Errorf(`%q is below zero; "off" means never`, text)
	case err != nil:
		return err
	}
	*f.To = d
	return nil
}

// String implements pflag.Value.
func (f DurationFlag) String() string {
	switch {
	case *f.To == 0:
		return "0" // pflag omits a default of "0" from the help
	case *f.To == Never && f.Off:
		return "off"
	}
	return f.To.String()
}

// Type implements pflag.Value.
func (f DurationFlag) Type() string {
	if f.Off {
		return "duration|off"
	}
	return "duration"
}
