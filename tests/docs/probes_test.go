package docs

import (
	"regexp"
	"strings"
	"testing"
)

// The manifests are generated from the chart's defaults. In each, the agent is the first container.
func TestProbesAndResourcesAreThoseOfTheManifests(t *testing.T) {
	const probe = `Probe:\s+(?:httpGet: \{path: (/\w+)|exec: \{command: \[/usr/bin/(.+)\])`
	page := strings.ReplaceAll(read(t, "docs/kubernetes.md"), "`", "")
	for name, pattern := range map[string]string{
		"startup probe":   "startup" + probe,
		"liveness probe":  "liveness" + probe,
		"readiness probe": "readiness" + probe,
		"CPU request":     `"requests":\{"cpu":"(\w+)"`,
		"memory request":  `"requests":\{[^}]*"memory":"(\w+)"`,
		"memory limit":    `"limits":\{"memory":"(\w+)"`,
	} {
		setting, row := regexp.MustCompile(pattern), "| "+name+" |"
		for _, manifest := range []string{"voters.yaml", "tenant/kustomization.yaml", "daemonset.yaml"} {
			value := "none"
			if m := setting.FindStringSubmatch(read(t, "deploy/kubernetes/"+manifest)); m != nil {
				value = strings.ReplaceAll(strings.Join(m[1:], ""), ",", "")
			}
			row += " " + value + " |"
		}
		if !strings.Contains(page, row) {
			t.Errorf("docs/kubernetes.md has no row %q", row)
		}
	}
}
