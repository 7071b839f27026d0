package options

import (
	"strings"
	"testing"
)

func TestSize(t *testing.T) {
	for text, want := range map[string]Size{
		"150MiB": 150 << 20, "1.5GiB": 1536 << 20, "150M": 150e6, "2 GB": 2e9, "Off": noSize,
	} {
		var got, again Size
		if err := got.Set(text); err != nil || got != want {
			t.Errorf("%q is %d bytes (%v), want %d", text, got, err, want)
		}
		if err := again.Set(got.String()); err != nil || again != want {
			t.Errorf("%q is shown as %q, which is %d bytes (%v)", text, got, again, err)
		}
	}
	for _, text := range []string{"", "150"} {
		if err := new(Size).Set(text); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}

func TestTinyDataDirSizeIsRefused(t *testing.T) {
	o := Default()
	for shown, size := range map[string]Size{"2MiB": 2 << 20, "2MB": 2e6} {
		o.DataDirSize = size
		if err := o.Validate(); err == nil || !strings.Contains(err.Error(), "--data-dir-size "+shown+": give 32MiB or more") {
			t.Error(err)
		}
	}
}
