//go:build kubernetes

package kubernetes

import (
	"strings"
	"testing"
)

// strangerManifest is a pod that the Kustomize component gives a tenant's sidecar, wherever it runs.
const strangerManifest = `
apiVersion: batch/v1
kind: Job
metadata: {name: stranger, labels: {raftlock.dev/sidecar: "true"}}
spec:
  template:
    spec:
      restartPolicy: Never
      terminationGracePeriodSeconds: 1
      containers: [{name: app, image: raftlock-worker, imagePullPolicy: IfNotPresent}]
`

func TestTenants(t *testing.T) {
	s := newSite(t, "test-tenants")
	for _, namespace := range []string{"team-a", "team-b", "team-c"} {
		s.claim(namespace)
		s.sh("kubectl create namespace " + namespace)
	}
	s.installWithValues("tenants: {team-a: {locks: [team-a/, shared/]}, team-b: {locks: [team-b/, shared/]}}")
	const pin = "k get configmap raftlock-tenants -o jsonpath={.data.pin}"
	pinned := s.sh(pin)

	// Both hold "report" all the time, and take turns at a lock that they share.
	for _, namespace := range []string{"team-a", "team-b"} {
		s.awaitPolicy(namespace, "tenant")
		s.labelWorkers(namespace, 1, "-own=report", "-turn=/shared/turn")
	}
	s.checkWorkers(2)
	if held := s.sh("agent raftlock-0 ls"); !strings.Contains(held, "team-a/report") || !strings.Contains(held, "team-b/report") {
		t.Errorf("the voters see:\n%s", held)
	}
	const inTeamA = "kubectl -n team-a exec deployment/worker -c raftlock -- raftlock "
	s.refuses(inTeamA+"get /team-b/report", `tenant team-a may not use "team-b/report"`)

	// The token of another namespace is valid, and names no tenant.
	s.write("myapp/job.yaml", strangerManifest)
	s.write("myapp/kustomization.yaml", "resources: [job.yaml]\ncomponents: [raftlock]\n"+
		"configMapGenerator: [{name: raftlock-tenant, literals: [RAFTLOCK_SERVER_PIN="+pinned+"]}]\n")
	s.sh(s.steps("kubernetes-sidecar.md", "With Kustomize")[0])
	s.follow("kubernetes-sidecar.md", "Change the component")
	s.sh("kubectl -n team-c apply -k myapp")
	const stranger = "kubectl -n team-c exec job/stranger -c raftlock -- raftlock "
	s.until(stranger + "status --want alive")
	s.refuses(stranger+"run --wait 30s report -- raftlock version", "the namespace team-c belongs to no tenant")

	// A new annotation restarts the voters, one after another.
	s.changeValues("podAnnotations: {restarted: once}")
	t.Logf("no lock was lost; the longest pause between two grants was %s", s.checkWorkers(2))
	if now := s.sh(pin); now != pinned {
		t.Errorf("the upgrade changed the pin from %s to %s", pinned, now)
	}

	// Running voters take a change of the tenants.
	s.changeValues("tenants: {team-b: null}")
	add := s.steps("kubernetes-tenants.md", "Add a tenant", "shop", "team-c")
	s.editValues(add[0])
	s.sh(add[1])
	s.wantJoinOnly()
	s.until(stranger + "run --wait 30s report -- raftlock version")
	s.until("kubectl -n team-b exec deployment/worker -c raftlock -- raftlock status | grep 'team-b belongs to no tenant'")
	s.sh("agent raftlock-0 ls | grep team-a/report")
}
