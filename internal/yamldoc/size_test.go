package yamldoc

import (
	"fmt"
	"strings"
	"testing"
)

func TestAliasesCountAsWhatTheyRepeat(t *testing.T) {
	repeated := func(value string, times int) string {
		return "[&v " + value + strings.Repeat(", *v", times-1) + "]"
	}
	list := "[" + strings.Repeat("x,", 998) + "]"
	var doubled strings.Builder
	doubled.WriteString("- &a0 x\n")
	for i := range 70 {
		fmt.Fprintf(&doubled, "- &a%d [*a%d, *a%[2]d]\n", i+1, i)
	}
	for name, c := range map[string]struct{ text, want string }{
		"at the limit":       {repeated(list, 1001), "<nil>"},
		"over the limit":     {repeated(list, 1002), "f has 1000999 values, counting all that its aliases repeat, and the limit is 1000000"},
		"a long word":        {repeated(strings.Repeat("x", 999*valueBytes), 1000), "f has 1000001 values"},
		"aliases of aliases": {doubled.String(), "e+21 values"},
	} {
		if _, _, err := Parse("f", c.text); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}
