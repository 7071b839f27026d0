package docs

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/agent/local/audit"
)

// docs/audit.md names every event and every field of the audit log, and nothing else.
func TestAuditPageIsTheCode(t *testing.T) {
	want := map[string]bool{}
	for _, event := range []string{audit.Took, audit.Released, audit.Lost, audit.Refused, audit.Forced, audit.Dropped} {
		want[event] = true
	}
	for _, event := range []string{"connect", "refuse", "grant", "release", "force"} {
		want[audit.OfTenant+event] = true
	}
	for _, f := range reflect.VisibleFields(reflect.TypeFor[audit.Line]()) {
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" && name != "-" {
			want[name] = true
		}
	}
	page := read(t, "docs/audit.md")
	got := map[string]bool{}
	for _, row := range rows(page) {
		for name := range strings.SplitSeq(row[0], ", ") {
			got[strings.Trim(name, "`")] = true
		}
	}
	if !maps.Equal(got, want) {
		t.Errorf("the page has %v, the code %v", slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(want)))
	}
	for _, why := range []string{audit.Exited, audit.Expired, audit.Revoked, audit.Unknown} {
		if !strings.Contains(page, "`"+why+"`: ") {
			t.Errorf("the page does not explain %s", why)
		}
	}
	for _, b := range blocks("docs/audit.md", page) {
		var x audit.Line
		if b.language == "json" && (json.Unmarshal([]byte(b.text), &x) != nil || x.Event.What != audit.Took || x.Token == 0) {
			t.Errorf("the example is read as %+v", x)
		}
	}
}
