package names

import (
	"strings"
	"testing"
)

func TestCheck(t *testing.T) {
	for name, want := range map[string]string{
		"bücher/😀 \u00a0\ufffd":  "",
		strings.Repeat("x", 512): "",
		strings.Repeat("x", 513): "must be at most 512 bytes, but has 513",
		"":                       "must be given",
		"b\xfccher":              "must be UTF-8",
		"a\x1f":                  "must not contain control characters, but has U+001F",
		"a\x7f":                  "must not contain control characters, but has U+007F",
		"a\u009f":                "must not contain control characters, but has U+009F",
	} {
		if got := Check(name); got != want {
			t.Errorf("%.40q: got %q, want %q", name, got, want)
		}
	}
}

func TestSplitIdentity(t *testing.T) {
	for identity, want := range map[string]Identity{
		"":                       {},
		"uid:1":                  {User: "uid:1"},
		"uid:1@web-1":            {"uid:1", "web-1", ""},
		"uid:1@a@b":              {"uid:1", "a@b", ""},
		"uid:1@shop/web-1":       {"uid:1", "shop/web-1", "shop"},
		"shop/web-1":             {"", "shop/web-1", "shop"},
		"uid:1@bank/db@shop/web": {"uid:1@bank/db", "shop/web", "shop"},
		"uid:1@bank/db@web":      {"uid:1", "bank/db@web", ""},
	} {
		if got := SplitIdentity(identity); got != want {
			t.Errorf("%q: got %+v, want %+v", identity, got, want)
		}
	}
}
