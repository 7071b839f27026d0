//go:build kubernetes

package kubernetes

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// migrationBlock returns this test's manifest, with the image that has the scripts of testdata/shop.
func (s *site) migrationBlock(page string) string {
	s.Helper()
	return strings.ReplaceAll(s.blocks(page)[0], "registry.example.com/web:1.0", "raftlock-shop:1.0")
}

func TestMigrationWithTheSidecar(t *testing.T) {
	s := newSite(t, "test-migration")
	const team = "migration-shop"
	s.claim(team)
	s.workersIn = []string{team}
	s.sh("kubectl create namespace " + team)
	s.install(`--set voters=1 --set-json 'tenants={"` + team + `": {}}'`)
	s.awaitPolicy(team, "tenant")
	s.write("web.yaml", s.migrationBlock("migration.md"))
	s.checkMigration(team, team+"/shop-schema", "web")
}

// The test is not parallel, because only one release can have node agents without a suffix.
func TestMigrationWithNodeAgents(t *testing.T) {
	if clusterState == "" {
		needs.LeaveOut(t, "the cluster of cluster.sh, on whose nodes agents may leave files")
	}
	s := newSerialSite(t, "test-migration-nodes")
	s.install("--set voters=1,nodeAgents.enabled=true")
	const deployment = `apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 3
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:`
	s.write("web.yaml", deployment+strings.ReplaceAll("\n"+s.migrationBlock("../deploy/README.md"), "\n", "\n      "))
	s.checkMigration(s.namespace, "shop-schema", "migrate")
}

// checkMigration starts the three replicas of web.yaml. The first migrator is killed, the second fails, and the third succeeds.
func (s *site) checkMigration(namespace, lock, container string) {
	kubectl := "kubectl -n " + namespace + " "
	// migrator waits until one pod migrates and the others wait, none of them Ready.
	migrator := func() (pod string) {
		s.Helper()
		s.until(fmt.Sprintf(`agent raftlock-0 get %s | grep 'waiters: *2'`, lock))
		s.await(patience, func() error {
			pods := strings.Fields(s.sh(fmt.Sprintf(`for pod in $(%[1]s get pods -l app=web -o name); do
				if %[1]s logs $pod -c %[2]s | grep -q migrating; then echo $pod; fi; done`, kubectl, container)))
			if len(pods) != 1 {
				return fmt.Errorf("these pods migrate: %q", pods)
			}
			pod = pods[0]
			return nil
		})
		if ready := s.sh(kubectl + "get deployment web -o jsonpath={.status.readyReplicas}"); ready != "" {
			s.Fatalf("%s pods are Ready before the migration", ready)
		}
		return pod
	}
	finish := func(pod string, status int) {
		s.Helper()
		// The container may end before kubectl has the answer. What follows shows whether it worked.
		_, _ = s.try(fmt.Sprintf(`%s exec %s -c %s -- sh -c 'echo %d >/dev/shm/status'`, kubectl, pod, container, status))
	}

	s.sh(kubectl + "apply -f web.yaml")
	s.sh(kubectl + "delete --grace-period 1 " + migrator())
	failing := migrator()
	finish(failing, 3)
	s.until(kubectl + "get " + failing + " -o jsonpath={..lastState.terminated.exitCode} | grep -x 3")
	finish(migrator(), 0)
	s.sh(kubectl + "rollout status deployment web --timeout 3m")
	if logs := s.sh(kubectl + "logs -l app=web -c " + container); strings.Count(logs, "migrating") != 1 {
		s.Errorf("the replicas that serve have not migrated once:\n%s", logs)
	}
	s.sh(kubectl + "delete deployment web; " + kubectl + "delete pods -l app=web --grace-period 1")
}
