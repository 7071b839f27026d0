package schematest

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// What a Kustomize component adds to a workload is part of a valid pod, and only a forwarder's has a Secret.
func TestComponents(t *testing.T) {
	for name, hasSecret := range map[string]bool{"sidecar": true, "tenant": false} {
		text, err := os.ReadFile("../kubernetes/" + name + "/kustomization.yaml")
		var component, patch map[string]any
		if err == nil {
			err = yaml.Unmarshal(text, &component)
		}
		if err == nil {
			err = yaml.Unmarshal(fmt.Append(nil, at(component, "patches", 0, "patch")), &patch)
		}
		pod, ok := at(patch, "spec", "template", "spec").(map[string]any)
		if err != nil || !ok {
			t.Fatalf("%s has no pod: %v", name, err)
		}
		pod["containers"] = []any{map[string]any{"name": "app"}}
		if err := check(object{content: map[string]any{"apiVersion": "v1", "kind": "Pod", "spec": pod}}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if got := strings.Contains(fmt.Sprint(pod), "secret"); got != hasSecret {
			t.Errorf("%s has a Secret: %t", name, got)
		}
	}
}
