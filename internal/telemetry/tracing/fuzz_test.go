package tracing

import "testing"

// FuzzParse checks that Parse returns a valid context or none, whatever arrives over a
// connection. Formatting a valid context and parsing it again must give the same one,
// within the bounds.
func FuzzParse(f *testing.F) {
	const parent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
	f.Add(parent, "vendor=1,other=2")
	f.Add(parent, "")
	f.Add("00-00000000000000000000000000000000-b7ad6b7169203331-01", "a=1")
	f.Add("cc-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01-more", "a")
	f.Fuzz(func(t *testing.T, parent, state string) {
		sc := Parse(parent, state)
		told, toldState := Format(sc)
		if !sc.IsValid() {
			if told+toldState != "" {
				t.Errorf("nothing is told as %q, %q", told, toldState)
			}
			return
		}
		if len(told) > parentBytesMax || len(toldState) > stateBytesMax {
			t.Errorf("%d and %d bytes are told on", len(told), len(toldState))
		}
		if again := Parse(told, toldState); !again.Equal(sc) {
			t.Errorf("%q, %q is understood as %v, and again as %v", parent, state, sc, again)
		}
	})
}
