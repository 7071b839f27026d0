package telemetry

import (
	"strings"
	"testing"
)

func TestWrongEndpointIsNotShown(t *testing.T) {
	for _, endpoint := range []string{"user:secret@collector:4318", "https://user:%secret@collector", "collector:4318/traces?key=secret"} {
		if err := wrongEndpoint(endpoint, ""); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: got %v, want an error without the secret", endpoint, err)
		}
	}
}
