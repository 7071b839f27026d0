package telemetry

import (
	"strings"
	"testing"
)

func TestWrongEndpointIsShownWithoutCredentials(t *testing.T) {
	for endpoint, want := range map[string]string{
		"collector:4318":                   `"collector:4318"`,
		"user:secret@collector:4318":       `"...@collector:4318"`,
		"https://user:se@%cret@collector":  `"...@collector"`,
		"collector:4318/traces?key=secret": `"collector:4318/traces?..."`,
		"https://user:sec?ret@collector":   `"..."`,
	} {
		if err := wrongEndpoint(endpoint, ""); err == nil || !strings.HasPrefix(err.Error(), want+" is not a URL") {
			t.Errorf("%s: got %v, want an error about %s", endpoint, err, want)
		}
	}
}
