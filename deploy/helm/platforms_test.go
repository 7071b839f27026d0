package helm

// What the chart needs to fit into the clusters that people have.

import (
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/released"
)

const (
	voters         = "StatefulSet/raftlock"
	nodeAgents     = "DaemonSet/raftlock-node"
	forwarders     = "MutatingAdmissionPolicy/raftlock-sidecar.default"
	tenantSidecars = "MutatingAdmissionPolicy/raftlock-tenant.default"
)

func TestDefaults(t *testing.T) {
	all := render(t, api)
	t.Run("a voter with a zonal volume is scheduled, however many nodes other zones have", func(t *testing.T) {
		has(t, all[voters].Spec, "!DoNotSchedule", "!requiredDuring", "preferredDuring", `"topologyKey":"kubernetes.io/hostname"`)
	})
	t.Run("no mesh can rewrite the sidecar's startup probe", func(t *testing.T) {
		has(t, all[forwarders].Spec, `"startupProbe": dyn({"exec"`)
	})
	t.Run("kubelet does not change every file of a pod's volumes at each start", func(t *testing.T) {
		has(t, all[forwarders].Spec, "OnRootMismatch")
		has(t, string(read(t, "../kubernetes/sidecar/kustomization.yaml")), "OnRootMismatch")
	})
}

func TestValuesForPlatforms(t *testing.T) {
	all := render(t, api, everything, "--values=testdata/platforms.yaml", "--set-json=tenants.bank={},metricsNamespaces=[]")
	members := []string{`"shared-volume"`, `"/shared-path"`}
	has(t, all[voters].Spec, append(members, "!runAsUser", "!runAsGroup", "!fsGroup", `"runAsNonRoot":true`, `"serviceAccountName":"account"`,
		`"topologyKey":"kubernetes.io/hostname","whenUnsatisfiable":"DoNotSchedule"`, "nodeAffinity", "podAntiAffinity", "!sidecar-",
		`"labels":{"app.kubernetes.io/name":"raftlock","common":"a","pod":"b","raftlock.dev/agent":"true"}`,
		`"selector":{"matchLabels":{"app.kubernetes.io/name":"raftlock"}}`)...)
	has(t, all[nodeAgents].Spec, append(members, `"tolerations":[{"key":"gpu"`, `"nodeSelector":{"pool":"work"}`, `"common":"a"`, "!sidecar-",
		`"path":"/run/raftlock-blue"`, `"path":"/var/lib/raftlock-node-blue"`, `"priorityClassName":"raftlock-node-blue"`)...)
	has(t, all[forwarders].Spec, append(members, "!65532", "raftlock.default.svc.example.org", "sidecar-variable", "sidecar-volume", "/sidecar-path")...)
	// A tenant's namespace gets nothing that is meant for agents with the key.
	has(t, all[tenantSidecars].Spec, "!shared-", `!dyn("A")`, "!65532", "raftlock.default.svc.example.org", "sidecar-variable", "sidecar-volume", "/sidecar-path")
	if _, ok := all["PriorityClass/raftlock-node-blue"]; !ok {
		t.Error("two releases have the same PriorityClass")
	}
	for name, o := range all {
		if o.Metadata.Labels["common"] != "a" {
			t.Errorf("%s has the labels %v", name, o.Metadata.Labels)
		}
	}
}

func TestComponentWithoutIDs(t *testing.T) {
	out, err := run(t, "helm", "template", "raftlock", "raftlock", "--kube-version=1.34.0", "--namespace=mine", "--show-only=templates/kustomize.yaml",
		"--set=kustomizeComponent=tenant,omitIDs=true")
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	has(t, string(out), "!65532", "audience: raftlock.mine", "raftlock.mine.svc", "!secret")
}

func TestUpgradeThatEnablesTheChartMakesAKey(t *testing.T) {
	if hook := render(t, "--is-upgrade")["Secret/raftlock"].Metadata.Annotations["helm.sh/hook"]; hook != "pre-upgrade" {
		t.Errorf("the hook is %q", hook)
	}
}

var previousChart = released.Previous().ChartFile("../..")

// withPreviousDefaults returns today's chart with the defaults of the previous release's, which is what
// "helm upgrade --reuse-values" renders.
func withPreviousDefaults(t *testing.T) string {
	t.Helper()
	reused := t.TempDir()
	defaults, err := run(t, "helm", "show", "values", previousChart)
	if err == nil {
		err = os.CopyFS(reused, os.DirFS("raftlock"))
	}
	if err == nil {
		err = os.WriteFile(filepath.Join(reused, "values.yaml"), defaults, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	return reused
}

func TestReleasedValuesChangeNoRole(t *testing.T) {
	reused := withPreviousDefaults(t)
	flags := []string{api, everything, "--set=existingSecret=mine"}
	before, after := renderChart(t, previousChart, flags...), render(t, flags...)
	if !reflect.DeepEqual(renderChart(t, reused, flags...), after) {
		t.Error("the old defaults give other objects than today's")
	}
	if old, now := slices.Sorted(maps.Keys(before)), slices.Sorted(maps.Keys(after)); !slices.Equal(old, now) {
		t.Fatalf("the objects were %v, and are %v", old, now)
	}
	setting := regexp.MustCompile(`RAFTLOCK_\w+"\)?, ?"value": ?(dyn\()?"[^"]*"`)
	for name := range before {
		settings := func(all map[string]object) []string {
			found := setting.FindAllString(text(t, all[name].Spec), -1)
			found = slices.DeleteFunc(found, func(s string) bool { return s == `RAFTLOCK_JOIN_ONLY","value":"true"` }) // the default
			return slices.Sorted(slices.Values(found))
		}
		old, now := settings(before), settings(after)
		switch name {
		case voters, nodeAgents, forwarders:
			if len(old) == 0 || !slices.Equal(old, now) {
				t.Errorf("%s had the settings %q, and has %q", name, old, now)
			}
		case "PrometheusRule/raftlock":
		default:
			if !reflect.DeepEqual(before[name].Spec, after[name].Spec) {
				t.Errorf("%s was %v, and is %v", name, before[name].Spec, after[name].Spec)
			}
		}
	}
	has(t, after[forwarders].Spec, `"values":["default","shop"]`)
}

func TestOmitExtraBudget(t *testing.T) {
	const extra = "PodDisruptionBudget/raftlock-extra"
	want := render(t, "--set=existingSecret=mine")
	has(t, want[extra].Spec, `"maxUnavailable":0`)
	delete(want, extra)
	if got := render(t, "--set=existingSecret=mine,omitExtraBudget=true"); !reflect.DeepEqual(got, want) {
		t.Errorf("want only %s left out, and got %v", extra, slices.Sorted(maps.Keys(got)))
	}
}

// The guide lists the volumes that the Cluster Autoscaler counts as local storage.
func TestAutoscalerAnnotationNamesTheVolumesOnDisk(t *testing.T) {
	guide := string(read(t, "../../docs/kubernetes-sidecar.md"))
	onDisk := regexp.MustCompile(`name: (\S+)\s+emptyDir: \{\}`)
	var names []string
	for _, volume := range onDisk.FindAllSubmatch(read(t, "raftlock/templates/_sidecar.tpl"), -1) {
		names = append(names, string(volume[1]))
	}
	if want := "safe-to-evict-local-volumes: " + strings.Join(names, ",") + "`"; !strings.Contains(guide, want) {
		t.Errorf("the guide lacks %q", want)
	}
	has(t, render(t, api, everything), "!safe-to-evict")
}
