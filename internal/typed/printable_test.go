package typed

import "testing"

func TestPrintable(t *testing.T) {
	for message, want := range map[string]string{
		"\"büro\" \\ 鍵\u00a0\ufffd\n": "\"büro\" \\ 鍵\u00a0\ufffd\n",
		"a\x1b[2J\r\a\x7f":            `a\x1b[2J\r\a\x7f`,
		"\u009b\x9b\u202e":            `\u009b\x9b\u202e`,
	} {
		if got := Printable(message); got != want {
			t.Errorf("%q: got %q, want %q", message, got, want)
		}
	}
}
