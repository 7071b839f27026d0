package linear

import (
	"testing"

	"github.com/anishathalye/porcupine"
)

func TestWhatFitsIntoNoOrder(t *testing.T) {
	var h History
	h.Add(0, 9, Grant, 1)
	h.Add(1, 2, Refusal, 0)
	h.Add(3, 4, Read, 1)
	h.Add(5, 9, End, 1)
	h.Add(6, 7, Read, 0)
	if result, stuck := h.Check(0); result != porcupine.Ok {
		t.Errorf("%v: %v", result, stuck)
	}
	h.Add(8, 9, Read, 1)
	h.Add(10, 11, Read, 1)
	if result, stuck := h.Check(0); result != porcupine.Illegal || stuck.Call != 8 {
		t.Errorf("%v: %v", result, stuck)
	}
}
