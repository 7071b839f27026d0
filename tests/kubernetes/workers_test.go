//go:build kubernetes

package kubernetes

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
)

// defaultTTL is that of the SDKs.
const defaultTTL = 10 * time.Second

// workers selects the workers' pods.
const workers = "-l app.kubernetes.io/name=worker"

// A worker runs as the agent's user and sees its process, so that a test can kill the sidecar.
const workerManifest = `
apiVersion: apps/v1
kind: Deployment
metadata: {name: worker, labels: {raftlock.dev/sidecar: "true"}}
spec:
  replicas: %d
  selector: {matchLabels: {app.kubernetes.io/name: worker}}
  template:
    metadata: {labels: {app.kubernetes.io/name: worker, raftlock.dev/sidecar: "true"}}
    spec:
      terminationGracePeriodSeconds: 5
      shareProcessNamespace: true
      containers:
        - name: app
          image: raftlock-worker
          imagePullPolicy: IfNotPresent
          command: [worker, %s]
          securityContext: {runAsUser: 65532}
`

// startWorkers returns when each of the new workers has had a turn.
func (s *site) startWorkers(count int, ttl time.Duration) {
	s.Helper()
	s.write("workers/deployment.yaml", fmt.Sprintf(workerManifest, count, "-ttl="+ttl.String()))
	s.write("workers/kustomization.yaml", "resources: [deployment.yaml]\ncomponents: [../deploy/kubernetes/sidecar]\n")
	s.sh("k apply -k workers; k rollout status deployment worker --timeout 5m")
	s.checkWorkers(count)
}

// labelWorkers starts workers that get their sidecars from an admission policy.
func (s *site) labelWorkers(namespace string, count int, flags ...string) {
	s.Helper()
	s.workersIn = append(s.workersIn, namespace)
	s.write("workers.yaml", fmt.Sprintf(workerManifest, count, strings.Join(append(flags, "-ttl="+defaultTTL.String()), ", ")))
	s.sh("kubectl -n " + namespace + " apply -f workers.yaml")
}

// A drain leaves the pods of a DaemonSet alone, so these workers see all of it.
const placedWorkerManifest = `
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: worker}
spec:
  selector: {matchLabels: {app.kubernetes.io/name: worker}}
  template:
    metadata: {labels: {app.kubernetes.io/name: worker, raftlock.dev/sidecar: "true"}}
    spec:
      terminationGracePeriodSeconds: 1
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [%s]}]}]
      containers: [{name: app, image: raftlock-worker, imagePullPolicy: IfNotPresent, command: [worker]}]
`

// placeWorkers replaces the tenant's workers with a new one on each of these nodes.
func (s *site) placeWorkers(nodes []string) {
	s.Helper()
	s.write("workers.yaml", fmt.Sprintf(placedWorkerManifest, strings.Join(nodes, ", ")))
	s.sh("NS=" + s.workersIn[0] + "; k delete daemonset worker --ignore-not-found; k delete pods " + workers + "; k create -f workers.yaml")
	s.checkWorkers(len(nodes))
}

// awaitPolicy waits until the API server gives a labeled pod a sidecar of that role.
func (s *site) awaitPolicy(namespace, role string) {
	s.Helper()
	s.until(fmt.Sprintf(`kubectl -n %s run probe --image none --labels raftlock.dev/sidecar=true --dry-run=server -o jsonpath='%s' | grep -x %s`,
		namespace, rolePath, role))
}

// rolePath selects the roles of pods' sidecars.
const rolePath = `{..initContainers[0].env[?(@.name=="RAFTLOCK_ROLE")].value}`

// wantRoles fails unless the workers' sidecars have these roles, in alphabetical order.
func (s *site) wantRoles(namespace string, want ...string) {
	s.Helper()
	roles := strings.Fields(s.sh(fmt.Sprintf("kubectl -n %s get pods %s -o jsonpath='%s'", namespace, workers, rolePath)))
	if slices.Sort(roles); !slices.Equal(roles, want) {
		s.Fatalf("the sidecars in %s are %v, want %v", namespace, roles, want)
	}
}

// checkWorkers waits until each worker has had another turn, and fails if one has ever lost a
// lock, or two have held the same. It returns the longest time for which nobody had a turn.
func (s *site) checkWorkers(count int) (longestPause time.Duration) {
	s.Helper()
	now := time.Now()
	s.await(patience, func() error {
		logs, err := s.try(fmt.Sprintf("for namespace in %s; do kubectl -n $namespace logs -c app --tail -1 %s; done",
			cmp.Or(strings.Join(s.workersIn, " "), s.namespace), workers))
		if err != nil {
			return err
		}
		var records []Record
		working := make(map[string]bool)
		for line := range strings.Lines(logs) {
			var r Record
			if err := json.Unmarshal([]byte(line), &r); err != nil {
				return fmt.Errorf("%q: %w", line, err)
			}
			if records = append(records, r); r.From.After(now) {
				working[r.Pod] = true
			}
		}
		// The logs are read one after the other, so the newest turns have gaps.
		_, err = Check(records)
		s.must(err)
		longestPause, _ = Check(slices.DeleteFunc(records, func(r Record) bool { return r.From.After(now) }))
		if len(working) != count {
			return fmt.Errorf("%d of %d workers get turns", len(working), count)
		}
		return nil
	})
	return longestPause.Round(10 * time.Millisecond)
}

// noLockWasLost ends a test in which three workers have run.
func (s *site) noLockWasLost() {
	s.Helper()
	s.Logf("no lock was lost; the longest pause between two grants was %s", s.checkWorkers(3))
}
