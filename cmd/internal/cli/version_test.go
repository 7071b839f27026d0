package cli

import "testing"

func TestVersion(t *testing.T) {
	code, verb, _ := typed("version")
	if coded, flag, _ := typed("--version"); code != 0 || coded != 0 || flag != verb || verb == "" {
		t.Errorf("--version says %q (%d), version %q (%d)", flag, coded, verb, code)
	}
}
