package errortext

import "testing"

func TestParse(t *testing.T) {
	for text, want := range map[string]Text{
		"":                                    {},
		"no leader":                           {"no leader", "", ""},
		"no leader; wait; try again":          {"no leader", "", "wait; try again"},
		"no leader; applied: no":              {"no leader", No, ""},
		"a; b; applied: unknown; try again":   {"a; b", Unknown, "try again"},
		`held by "a; applied: no"; try again`: {`held by "a`, "", `applied: no"; try again`},
	} {
		if got := Parse(text); got != want || got.String() != text {
			t.Errorf("%q: got %#v, want %#v", text, got, want)
		}
	}
}

func TestAfterRetry(t *testing.T) {
	for applied, want := range map[string]string{No: "no leader; try again", Unknown: "no leader; applied: unknown; try again"} {
		if got := (Text{"no leader", applied, "try again"}).AfterRetry(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
