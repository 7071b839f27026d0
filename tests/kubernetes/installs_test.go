//go:build kubernetes

package kubernetes

// These tests need only the API server. Their pods select a node that does not exist.

import (
	"fmt"
	"strings"
	"testing"
)

const noPods = "voters=1,nodeSelector.node=none,nodeAgents.nodeSelector.node=none"

func TestSubchartEnabledByAnUpgrade(t *testing.T) {
	s := newSite(t, "test-subchart")
	s.write("parent/Chart.yaml", "apiVersion: v2\nname: parent\nversion: 1.0.0\ndependencies: [{name: raftlock, version: '*', condition: raftlock.enabled}]\n")
	s.write("parent/values.yaml", "raftlock: {voters: 1, nodeSelector: {node: none}, tenants: {test-subchart-team: {}}, metricsNamespaces: []}\n")
	const upgrade = "helm upgrade --install raftlock parent -n $NS --create-namespace --set raftlock.enabled="
	s.sh("mkdir parent/charts; cp -r deploy/helm/raftlock parent/charts; " + upgrade + "false; " + upgrade + "true")
	s.sh("k get secret raftlock raftlock-tenants")

	// Voters that exist must not get another key.
	s.sh("k delete secret raftlock; " + upgrade + "true")
	s.refuses("k get secret raftlock", "not found")
}

func TestTwoReleasesWithNodeAgents(t *testing.T) {
	s := newSite(t, "test-nodes")
	s.claim("test-nodes-2")
	s.Cleanup(func() { _, _ = s.try("helm uninstall raftlock -n test-nodes-2 --ignore-not-found") })
	const install = "helm install raftlock deploy/helm/raftlock --create-namespace --set " + noPods + ",nodeAgents.enabled=true"
	s.sh(install + " -n $NS")
	s.refuses(install+" -n test-nodes-2", "set nodeAgents.suffix")
	s.sh(install + ",nodeAgents.suffix=-two -n test-nodes-2")
}

func TestGroupOfALabeledPod(t *testing.T) {
	s := newSite(t, "test-group")
	s.sh("helm install raftlock deploy/helm/raftlock -n $NS --create-namespace --set " + noPods)
	s.awaitPolicy(s.namespace, "forwarder")
	const admitted = `k run probe --image none --labels raftlock.dev/sidecar=true --dry-run=server -o jsonpath={.spec.securityContext} ` +
		`--overrides '{"spec": {"securityContext": %s}}'`
	for own, want := range map[string]string{
		`{}`:                                `{"fsGroup":65532,"fsGroupChangePolicy":"OnRootMismatch"}`,
		`{"fsGroup": 7}`:                    `{"fsGroup":7}`,
		`{"fsGroupChangePolicy": "Always"}`: `{"fsGroup":65532,"fsGroupChangePolicy":"Always"}`,
	} {
		if got := s.sh(fmt.Sprintf(admitted, own)); got != want {
			t.Errorf("%s became %s, want %s", own, got, want)
		}
	}

	s.sh("helm upgrade raftlock deploy/helm/raftlock -n $NS --set omitIDs=true," + noPods)
	s.until(`pod=$(k run probe --image none --labels raftlock.dev/sidecar=true --dry-run=server -o yaml); grep RAFTLOCK_ROLE <<<$pod && ! grep 65532 <<<$pod`)
}

func TestOwnCertificate(t *testing.T) {
	s := newSite(t, "test-certificate")
	want := s.follow("install-other.md", "Create the Secrets")
	s.sh("helm install raftlock deploy/helm/raftlock -n $NS --set-json 'tenants.test-certificate-team={}' " +
		"--set existingSecret=raftlock,tenantsCertificate.existingSecret=raftlock-tenants," + noPods)
	if pin := s.sh("k get configmap raftlock-tenants -o jsonpath={.data.pin}"); pin == "" || !strings.HasSuffix(want, pin) {
		t.Errorf("the chart has the pin %q, and the page printed:\n%s", pin, want)
	}
}
