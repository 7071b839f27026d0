package helm

import (
	"strings"
	"testing"
)

const oneTenant = `--set-json=tenants.shop={}`

func TestWhoReachesTheMetrics(t *testing.T) {
	const port = `"ports":[{"port":7952,"protocol":"TCP"}]}`
	from := func(namespaces string) string {
		return `{"from":[{"namespaceSelector":{"matchExpressions":[{"key":"kubernetes.io/metadata.name","operator":"In","values":[` + namespaces + `]}]}}],` + port
	}
	for _, c := range []struct {
		flags []string
		want  string
	}{
		{[]string{"--is-upgrade", "--set=podMonitor.enabled=true"}, "{" + port},
		{[]string{"--set=metricsNamespaces={monitoring}"}, "{" + port},
		{[]string{oneTenant}, from(`"locks"`)},
		{[]string{oneTenant, "--is-upgrade", "--set-json=metricsNamespaces=[]"}, from(`"locks"`)},
		{[]string{oneTenant, "--set=podMonitor.enabled=true,metricsNamespaces={monitoring,locks}"}, from(`"locks","monitoring"`)},
	} {
		has(t, render(t, append(c.flags, "--namespace=locks")...)["NetworkPolicy/raftlock"].Spec, c.want)
	}
}

// Otherwise Prometheus would lose the agents, and no alert might say so.
func TestMetricsAreNotClosedUnasked(t *testing.T) {
	for _, chart := range []string{"raftlock", withPreviousDefaults(t)} {
		for _, flag := range []string{"--is-upgrade", "--set=podMonitor.enabled=true"} {
			if out, err := run(t, "helm", "template", "any", chart, oneTenant, flag); err == nil || !strings.Contains(string(out), "metricsNamespaces is not set") {
				t.Errorf("%s: got %v, want a refusal that names the value: %.300s", flag, err, out)
			}
			renderChart(t, chart, oneTenant, flag, "--set=networkPolicy.enabled=false")
		}
	}
}
