package fsm

import (
	"bytes"
	"testing"
)

// Snapshots list sessions in this order, so it must be the same in every version.
func TestIDsAreOrderedByTheirBytes(t *testing.T) {
	ids := []ID{{}}
	for i := range len(ID{}) {
		for _, b := range []byte{1, 0x80} {
			var id ID
			id[i] = b
			ids = append(ids, id)
		}
	}
	for _, a := range ids {
		for _, b := range ids {
			if got, want := idLess(&a, &b), bytes.Compare(a[:], b[:]) < 0; got != want {
				t.Errorf("%x before %x: %v", a, b, got)
			}
		}
	}
}
