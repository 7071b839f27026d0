package membership

import (
	"crypto/rand"
	"testing"
)

func TestLineage(t *testing.T) {
	first, err := NewID(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	ids := []string{first}
	for i := range 12 { // the tenth must come after the ninth
		id, err := ChildID(ids[i], rand.Reader)
		if err != nil || len(id) > 64 { // more than gossip can tell
			t.Fatalf("%s: %v", id, err)
		}
		ids = append(ids, id)
	}
	for i, id := range ids {
		for j, other := range ids {
			if Descends(id, other) != (i > j) {
				t.Errorf("%s from %s: %t", id, other, Descends(id, other))
			}
		}
	}
	sibling, _ := ChildID(first, rand.Reader)
	for _, other := range []string{"", "0123456789abcdef0123456789abcdef", ids[1], "x-y-z", first + "-0-5a5a5a5a"} {
		if Descends(sibling, other) || Descends(other, sibling) {
			t.Errorf("%s and %q are taken for parent and child", sibling, other)
		}
	}
}
