package fsm

import (
	"strings"
	"testing"
)

// A name counts once for its session, however many locks that has.
func TestProgramCountsOnce(t *testing.T) {
	lines := []string{"version 6", "open a identity=uid:1@shop/a", "acquire a 2 L", "acquire a 3 M"}
	nameless, y := doing(t, lines...).s, doing(t, lines...)
	naming := y.parse(strings.Fields("program a checkout"))
	if !y.s.Adds(naming) {
		t.Error("a first name adds nothing")
	}
	if y.apply(naming); y.s.Adds(naming) {
		t.Error("a repetition adds to the state")
	}
	want := int64(stringBytes + len("checkout"))
	if all, tenant := y.s.Bytes()-nameless.Bytes(), y.s.TenantBytes("shop")-nameless.TenantBytes("shop"); all != want || tenant != want {
		t.Errorf("the name adds %d bytes to the state and %d to its tenant, want %d", all, tenant, want)
	}
}
