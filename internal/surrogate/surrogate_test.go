package surrogate

import "testing"

func TestHalf(t *testing.T) {
	for text, want := range map[string]uint64{
		`"a\u00fc\ufffd"`: 0, `"\ud83d\uDE00"`: 0, `"\\ud800"`: 0, `"\`: 0, `"\ud8`: 0,
		`"M\udcfcller"`: 0xdcfc, `"\uD83D"`: 0xd83d, `"\\\ud800"`: 0xd800, `"\ude00\ud83d"`: 0xde00,
		`"\ud83d\ud83d\ude00"`: 0xd83d, `"\ud83dxude00"`: 0xd83d, `"\ud83d\ude00\ude01"`: 0xde01,
	} {
		if got, found := Half([]byte(text)); got != want || found != (want != 0) {
			t.Errorf("%s: got %x, %t, want %x", text, got, found, want)
		}
	}
}
