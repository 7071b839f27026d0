package typed

import "testing"

func TestTextKeepsDamageVisible(t *testing.T) {
	for saved, want := range map[string]string{
		"": "", "a": "a", "a\xfc": "a\xfc", "\ufeffa\xfc": "a\xfc", "a\x00": "a\x00",
		"\xff\xfea\x00b": "a\ufffd", "\xff\xfe\x00\xd8a\x00": "\ufffda",
	} {
		if got := Text(saved); got != want {
			t.Errorf("%q: got %q, want %q", saved, got, want)
		}
	}
}

func TestText(t *testing.T) {
	for _, saved := range []string{"a\n", "a\r", "\ufeffa\r\n", "\xff\xfea\x00\r\x00\n\x00", "\xfe\xff\x00a\x00\n"} {
		if got := Text(saved); got != "a\n" {
			t.Errorf("%q: got %q", saved, got)
		}
	}
}
