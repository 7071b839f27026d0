//go:build kubernetes

package kubernetes

// These tests type the blocks of docs/kubernetes.md. All but TestPage change the namespace's name.

import (
	"strings"
	"testing"
	"time"
)

func TestPage(t *testing.T) {
	s := newSite(t, "locks")
	s.claim("shop")
	for _, script := range s.blocks() {
		s.sh(script)
	}
	// The page has prepared the namespace shop.
	s.sh(`kubectl -n shop apply -k myapp; kubectl -n shop wait job/report --for condition=Complete --timeout 5m`)

	// Prometheus can scrape a voter from another pod, and sees no locks there.
	scraped := s.sh(`at=http://$(k get pod raftlock-0 -o jsonpath={.status.podIP}):7952
		k run scraper --image raftlock-worker --image-pull-policy IfNotPresent --restart Never --command -- \
			sh -c "wget -qO- $at/metrics; wget -qO- $at/locks; true"
		k wait pod/scraper --for jsonpath={.status.phase}=Succeeded --timeout 5m; k logs scraper`)
	if !strings.Contains(scraped, "# TYPE raftlock_") || !strings.Contains(scraped, "404") {
		t.Errorf("want metrics, and 404 for /locks:\n%s", scraped)
	}
}

func TestWithoutHelm(t *testing.T) {
	s := newSite(t, "test-manifests")
	for _, script := range s.blocks() {
		s.sh(script)
	}
	s.sh("k wait job/reporter --for condition=Complete --timeout 5m")

	// Without the Secret, a pod's events name it.
	s.sh("k delete secret raftlock; k delete pod raftlock-4")
	s.until(`k describe pod raftlock-4 | grep 'secret "raftlock" not found'`)
}

func TestKeyRotation(t *testing.T) {
	s := newSite(t, "test-key")
	s.install()
	s.startWorkers(3, defaultTTL)
	old := s.status().Keys[0].ID
	for _, script := range s.blocks() {
		s.sh(script)
	}
	s.until(`status=$(agent raftlock-0 status --json); ! grep ` + old + ` <<<$status`)
	s.must(s.hasVoters(5))
	s.noLockWasLost()
}

func TestScaling(t *testing.T) {
	s := newSite(t, "test-scaling")
	s.install()
	s.startWorkers(3, defaultTTL)

	s.sh("k scale statefulset raftlock --replicas 3; k wait pod raftlock-3 raftlock-4 --for delete --timeout 5m")
	if _, err := s.try(evict("raftlock-0", true)); err == nil || !strings.Contains(err.Error(), "disruption budget") {
		t.Errorf("two voters are missing, and the answer to an eviction is: %v", err)
	}
	s.sh("k scale statefulset raftlock --replicas 5")
	s.awaitReady(5)

	blocks := s.blocks()
	s.sh(blocks[0])
	s.awaitReady(3)
	s.must(s.hasVoters(3))
	s.replacePod("raftlock-1", false)
	s.awaitReady(3)
	s.sh(blocks[1])
	s.await(patience, func() error { return s.hasVoters(5) })
	s.noLockWasLost()
}

func TestRecovery(t *testing.T) {
	s := newSite(t, "test-recovery")
	s.install()
	s.firstLock("raftlock-0")
	s.sh("k delete pvc data-raftlock-{2,3,4} --wait=false; k delete pod raftlock-{2,3,4}")
	s.sincePodsRun(5, time.Now())
	s.until("agent raftlock-0 status | grep 'no quorum'")
	for _, script := range s.blocks() {
		t.Log(s.sh(script))
	}
	s.firstLock("raftlock-0")
	s.await(patience, func() error { return s.hasVoters(5) })
	if restarts := s.sh(`k get pods -o jsonpath={..restartCount}`); restarts != "0 0 0 0 0" {
		t.Errorf("containers were restarted: %s", restarts)
	}
}

// The voters and the sidecars begin with the image and the manifests of 0.2.0.
func TestUpgrade(t *testing.T) {
	s := newSite(t, "test-upgrade")
	old := strings.NewReplacer(
		"name: app\n          image: raftlock:latest", "name: app\n          image: raftlock-worker",
		"[/usr/bin/raftlock, run, nightly-report, --, /usr/bin/raftlock, get, nightly-report]", "[worker]",
		"name: reporter", "name: worker",
		"raftlock:latest", "raftlock:0.2.0")
	s.write("voters.yaml", old.Replace(s.read("testdata/0.2.0/voters.yaml")))
	s.write("application.yaml", old.Replace(s.read("testdata/0.2.0/application.yaml")))
	s.sh(`kubectl create namespace $NS
		raftlock-sidecar key new | k create secret generic raftlock --from-file raftlock.key=/dev/stdin
		k apply -f voters.yaml; k rollout status statefulset raftlock --timeout 5m; k apply -f application.yaml`)
	s.checkWorkers(3)
	for _, script := range s.blocks() {
		s.sh(script)
		s.awaitReady(5)
		s.must(s.hasVoters(5))
	}
	s.noLockWasLost()
}
