package typed

import "testing"

func TestParseSize(t *testing.T) {
	for text, want := range map[string]int64{
		"150MiB": 150 << 20, "150Mi": 150 << 20, "150 mib": 150 << 20, "1.5GiB": 1536 << 20, "150M": 150e6, "2 GB": 2e9,
	} {
		if got, err := ParseSize(text); err != nil || got != want {
			t.Errorf("%q is %d bytes (%v), want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"", "150", "0MiB", "-1GiB", "1,5GiB", "50%", "99999999TiB"} {
		if _, err := ParseSize(text); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}
