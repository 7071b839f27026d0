package helm

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/raftlock/raftlock/agent/trust"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

const everything = "--set=podMonitor.enabled=true,alerts.enabled=true,nodeAgents.enabled=true,zones.required=true," +
	"storage.className=fast,env[0].name=A,env[0].value=b,imagePullSecrets[0].name=registry,nodeSelector.disk=ssd," +
	"tolerations[0].operator=Exists,podAnnotations.a=b,priorityClassName=high,sidecar.namespaces={shop}"

// api is the flag with which the chart has its admission policies.
const api = "--api-versions=admissionregistration.k8s.io/v1/MutatingAdmissionPolicy"

// run runs a program that uses Helm, out of reach of the user's clusters and settings.
func run(t *testing.T, program string, args ...string) ([]byte, error) {
	t.Helper()
	needs.Programs(t, "helm")
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + t.TempDir()}
	return cmd.CombinedOutput()
}

// An object is a Kubernetes object.
type object struct {
	Kind     string
	Metadata struct {
		Name        string
		Labels      map[string]string
		Annotations map[string]string
	}
	Data map[string]string
	Spec map[string]any
}

// render returns the chart's objects by "Kind/name".
func render(t *testing.T, flags ...string) map[string]object {
	t.Helper()
	return renderChart(t, "raftlock", flags...)
}

func renderChart(t *testing.T, chart string, flags ...string) map[string]object {
	t.Helper()
	text, err := run(t, "helm", append([]string{"template", "any", chart, "--kube-version=1.34.0"}, flags...)...)
	if err != nil {
		t.Fatalf("%v: %s", err, text)
	}
	all := map[string]object{}
	for d := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var o object
		if err := d.Decode(&o); errors.Is(err, io.EOF) {
			return all
		} else if err != nil {
			t.Fatal(err)
		}
		all[o.Kind+"/"+o.Metadata.Name] = o
	}
}

// text writes a part of an object as JSON, without escaping the quotes in CEL expressions.
func text(t *testing.T, part any) string {
	t.Helper()
	whole, err := json.Marshal(part)
	if err != nil {
		t.Fatal(err)
	}
	return strings.ReplaceAll(string(whole), `\"`, `"`)
}

// has fails unless the text of a part has each piece. A piece that begins with "!" must be absent.
func has(t *testing.T, part any, pieces ...string) {
	t.Helper()
	whole := text(t, part)
	for _, piece := range pieces {
		if piece, absent := strings.CutPrefix(piece, "!"); strings.Contains(whole, piece) == absent {
			t.Errorf("want %s: %t, in %s", piece, !absent, whole)
		}
	}
}

func read(t *testing.T, path string) []byte {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func TestChart(t *testing.T) {
	for _, values := range []string{"--set=voters=5", "--set=voters=1", everything, withTenants} {
		if out, err := run(t, "helm", "lint", "--strict", "--kube-version=1.34.0", "raftlock", values); err != nil {
			t.Errorf("%s: %s", values, out)
		}
	}
}

func TestChartHasTheNewestVersion(t *testing.T) {
	var chart map[string]string
	if err := yaml.Unmarshal(read(t, "raftlock/Chart.yaml"), &chart); err != nil {
		t.Fatal(err)
	}
	_, newest, _ := strings.Cut(string(read(t, "../../CHANGELOG.md")), "\n## ")
	if want := strings.Fields(newest)[0]; chart["version"] != want || chart["appVersion"] != want {
		t.Errorf("Chart.yaml has %s and %s, and the changelog %s", chart["version"], chart["appVersion"], want)
	}
}

func TestWrongValuesAreRefused(t *testing.T) {
	for value, named := range map[string]string{
		"voters=4": "voters", "replicas=3": "replicas", "podMonitor.enable=true": "enable", "storage.size=2": "size",
		"nodes.noMajority=true,zones.required=true,zones.topologyKey=kubernetes.io/hostname": "set zones.required=false",
	} {
		if out, err := run(t, "helm", "template", "raftlock", "--kube-version=1.34.0", "--set", value); err == nil || !bytes.Contains(out, []byte(named)) {
			t.Errorf("%s: %v: %s", value, err, out)
		}
	}
}

// The chart computes the key's checksum by itself.
func TestAgentsAcceptTheKey(t *testing.T) {
	var ids []string
	for range 4 {
		secret := render(t)["Secret/raftlock"]
		if hook := secret.Metadata.Annotations["helm.sh/hook"]; hook != "pre-install" {
			t.Fatalf("the hook is %q, so an upgrade or a rollback may change the key", hook)
		}
		line, err := base64.StdEncoding.DecodeString(secret.Data["raftlock.key"])
		if err != nil || !bytes.HasSuffix(line, []byte("\n")) {
			t.Fatalf("no key can be appended to %q: %v", line, err)
		}
		file := filepath.Join(t.TempDir(), "key")
		if err := os.WriteFile(file, line, 0o600); err != nil {
			t.Fatal(err)
		}
		guard, err := trust.Open(trust.Config{KeyFile: file})
		if err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		if slices.Contains(ids, guard.Keys()[0]) {
			t.Fatal("two installs have the same key")
		}
		ids = append(ids, guard.Keys()[0])
	}
	if _, made := render(t, "--set=existingSecret=mine")["Secret/raftlock"]; made {
		t.Error("it makes a key beside the existing one")
	}
}

func TestBudgetKeepsTheMajority(t *testing.T) {
	for voters, least := range map[string]int{"1": 1, "3": 2, "5": 4} {
		if got := render(t, "--set=voters="+voters)["PodDisruptionBudget/raftlock"].Spec["minAvailable"]; got != least {
			t.Errorf("of %s voters, %v must be available", voters, got)
		}
	}
}

// Otherwise an emptied first pod of a grown cluster could found a second one.
func TestFoundersFollowVoters(t *testing.T) {
	has(t, render(t, "--set=voters=1")[voters].Spec, `EXPECT","value":"1"`, `INITIAL","value":"raftlock-0"`, "!raftlock-join")
	has(t, render(t, "--set=voters=3")[voters].Spec, `EXPECT","value":"3"`, `INITIAL","value":"raftlock-0,raftlock-1,raftlock-2"`, "raftlock-join")
}

func TestInjectionNeedsItsAPI(t *testing.T) {
	for flags, want := range map[string]bool{"": false, api: true, api + " --set=sidecar.injection=false": false} {
		if _, got := render(t, strings.Fields(flags+" --namespace=locks")...)["MutatingAdmissionPolicy/raftlock-sidecar.locks"]; got != want {
			t.Errorf("with %q, there is a policy: %v", flags, got)
		}
	}
}

func TestAlertsAreThoseOfObserve(t *testing.T) {
	var want map[string]any
	if err := yaml.Unmarshal(read(t, "../observe/alerts.yaml"), &want); err != nil {
		t.Fatal(err)
	}
	if got := render(t, everything)["PrometheusRule/raftlock"].Spec; !reflect.DeepEqual(got, want) {
		t.Errorf("the chart has other alerts: run make generate\n%v", got)
	}
}

func TestGeneratedFilesAreFresh(t *testing.T) {
	dir := t.TempDir()
	if out, err := run(t, "./render.sh", dir); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	files := 0
	err := fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			files++
			if !bytes.Equal(read(t, filepath.Join(dir, path)), read(t, filepath.Join("..", path))) {
				t.Errorf("deploy/%s is stale: run make generate", path)
			}
		}
		return err
	})
	if err != nil || files == 0 {
		t.Errorf("%d files: %v", files, err)
	}
}
