package released

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/devagent"
	"github.com/raftlock/raftlock/tests/needs"
)

// Programs that were written for a released version must pass unchanged with today's
// agent, CLI and SDKs. Each program checks the answers that it gets.
//
// Go programs are named by their files. Go then builds them in this module, with today's SDK,
// although testdata has a go.mod.
func TestReleasedProgramsPass(t *testing.T) {
	t.Parallel()
	agent := devagent.Start(t, bin)
	host, _, _ := strings.Cut(agent.HTTP, ":")
	passes := func(t *testing.T, env []string, args ...string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
		cmd.Env = append(agent.Env(), env...)
		var log strings.Builder
		cmd.Stderr = &log
		if out, err := cmd.Output(); err != nil || !strings.HasSuffix(string(out), "passed\n") {
			t.Errorf("%v fails today: %v\n%s%s", args, err, out, &log)
		}
	}
	shell := func(t *testing.T, script string) {
		needs.Programs(t, "curl", "awk")
		// The script starts a second agent. The settings of 46062b7 give its socket to group 0,
		// which an ordinary user may not do: a variable overrides that.
		env := []string{"HTTP=" + agent.HTTP, "HTTP_FREE=" + host + ":7952", "RAFTLOCK_SOCKET_GROUP=" + strconv.Itoa(os.Getgid())}
		passes(t, env, "bash", script)
	}
	for _, version := range []string{"46062b7", "1f140e07"} {
		dir := "./testdata/" + version
		t.Run(version+"/Go", func(t *testing.T) {
			passes(t, nil, "go", "run", "-buildvcs=false", "-ldflags=-w", dir+"/goprogram/main.go")
		})
		t.Run(version+"/Python", func(t *testing.T) {
			python, env := devagent.Python(t, root)
			passes(t, env, python, filepath.Join(dir, "program.py"))
		})
		t.Run(version+"/shell", func(t *testing.T) { shell(t, filepath.Join(dir, "script.sh")) })
	}

	const dir = "testdata/44f275b2"
	t.Run("44f275b2/shell", func(t *testing.T) { shell(t, dir+"/script.sh") })
	t.Run("44f275b2/JSON lines", func(t *testing.T) { // the client of that release's docs/protocol.md
		python, _ := devagent.Python(t, root)
		passes(t, nil, "sh", "-c", `"$0" -S -B "$1" && echo passed`, python, dir+"/lines/check.py")
	})

	// Since cc8e7cf0, the programs use the test helpers, which start agents of their own.
	sidecar := "RAFTLOCK_SIDECAR=" + filepath.Join(bin, "raftlock-sidecar")
	for _, version := range []string{"44f275b2", "cc8e7cf0"} {
		dir := "testdata/" + version
		t.Run(version+"/Node.js", func(t *testing.T) { passes(t, []string{sidecar}, "node", compileTypeScript(t, dir+"/program.ts")) })
		t.Run(version+"/Java", func(t *testing.T) {
			needsClient(t, "java", "Java (make java-driver)")
			passes(t, []string{sidecar}, "java", "-cp", filepath.Join(root, "sdk", "java", "target", "classes"), dir+"/Program.java")
		})
	}
	t.Run("364d5165/Node.js", func(t *testing.T) {
		passes(t, []string{sidecar}, "node", compileTypeScript(t, "testdata/364d5165/program.ts"))
	})
	t.Run("cc8e7cf0/Go", func(t *testing.T) {
		passes(t, []string{sidecar}, "sh", "-c", "go test -count=1 -vet=off ./testdata/cc8e7cf0/gotest/report_test.go && echo passed")
	})
	t.Run("cc8e7cf0/Python", func(t *testing.T) {
		python, env := devagent.Python(t, root)
		passes(t, append(env, sidecar), "sh", "-c", `"$0" -m pytest -p no:cacheprovider testdata/cc8e7cf0/report.py && echo passed`, python)
	})
}

// compileTypeScript compiles a program in a project that has today's package, and returns the result.
func compileTypeScript(t *testing.T, program string) string {
	needsClient(t, "node", "Node.js (make node-driver)")
	project := t.TempDir()
	sdk, err := filepath.Abs(filepath.Join(root, "sdk", "node"))
	source, readErr := os.ReadFile(program)
	if err := errors.Join(err, readErr,
		os.WriteFile(filepath.Join(project, "program.mts"), source, 0o600),
		os.Mkdir(filepath.Join(project, "node_modules"), 0o700),
		os.Symlink(sdk, filepath.Join(project, "node_modules", "raftlock")),
	); err != nil {
		t.Fatal(err)
	}
	tsc := exec.CommandContext(t.Context(), "node", filepath.Join(sdk, "node_modules", "typescript", "lib", "tsc.js"), "--strict", "--target", "es2022", "--module", "nodenext",
		"--typeRoots", filepath.Join(sdk, "node_modules", "@types"), "--types", "node", "--skipLibCheck", "program.mts")
	tsc.Dir = project
	if out, err := tsc.CombinedOutput(); err != nil {
		t.Fatalf("%s does not compile today: %v\n%s", program, err, out)
	}
	return filepath.Join(project, "program.mjs")
}

// Today's chart must accept the values of a released one, and use them.
func TestReleasedChartValuesWork(t *testing.T) {
	needs.Programs(t, "helm")
	const values = "testdata/44f275b2/values.yaml"
	text, err := os.ReadFile(values)
	if err != nil {
		t.Fatal(err)
	}
	helm := exec.CommandContext(t.Context(), "helm", "template", "any", filepath.Join(root, "deploy", "helm", "raftlock"), "--values", values,
		"--kube-version=1.34.0", "--api-versions=admissionregistration.k8s.io/v1beta1/MutatingAdmissionPolicy")
	helm.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + t.TempDir()}
	out, err := helm.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	given := regexp.MustCompile(`given-[a-z-]+|\b\d+(m|Mi|Gi|s)\b`).FindAllString(string(text), -1)
	for _, want := range append(given, "replicas: 3", "Never", "DoNotSchedule", "kind: NetworkPolicy") {
		if !strings.Contains(string(out), want) {
			t.Errorf("the rendered objects do not have %q", want)
		}
	}
}
