package release

import (
	"debug/buildinfo"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

// checkNotices compares notices with the list of modules that the linker wrote into a program.
func checkNotices(t *testing.T, notices string, program *buildinfo.BuildInfo) {
	t.Helper()
	linked := []string{"Go's runtime and standard library, " + program.GoVersion}
	for _, module := range program.Deps {
		if module.Replace != nil {
			t.Errorf("%s is replaced, and the notices say that it is unmodified", module.Path)
		}
		linked = append(linked, module.Path+"@"+module.Version)
	}
	for _, name := range linked {
		if !strings.Contains(notices, "\n======== "+name+": ") {
			t.Errorf("%s contains %s, which the notices lack", program.Path, name)
		}
	}
}

func TestNoticesHaveEveryLinkedModule(t *testing.T) {
	out, err := exec.Command("./notices.sh", runtime.GOOS).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	notices, bin := string(out), t.TempDir()
	if err := devagent.Programs("../..", bin); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"raftlock", "raftlock-sidecar"} {
		program, err := buildinfo.ReadFile(filepath.Join(bin, name))
		if err != nil {
			t.Fatal(err)
		}
		checkNotices(t, notices, program)
	}
	for what, text := range map[string]string{
		"the text of Raft's license":      "Mozilla Public License, version 2.0",
		"an Apache NOTICE":                ": NOTICE\n",
		"the license of a package's copy": "/gddo/LICENSE\n",
	} {
		if !strings.Contains(notices, text) {
			t.Errorf("the notices lack %s: %q", what, text)
		}
	}
}

func TestModuleWithoutLicenseStopsTheRelease(t *testing.T) {
	dir := t.TempDir()
	fakeGo := filepath.Join(dir, "go")
	script := "#!/bin/sh\n[ $1 = list ] || exec go \"$@\"\necho 'example.com/bare@v1.0.0|" + dir + "|" + dir + "'\n"
	if err := os.WriteFile(fakeGo, []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("./notices.sh", "linux")
	cmd.Env = append(os.Environ(), "GO="+fakeGo)
	if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), "example.com/bare@v1.0.0 has no LICENSE") {
		t.Errorf("%v: %s", err, out)
	}
}

// The clients contain only our own code, so their packages need only our license.
func TestClientsHaveTheLicense(t *testing.T) {
	const whole = `(?s)(.+)`
	for _, file := range []string{"python/LICENSE", "node/LICENSE", "java/src/main/resources/META-INF/LICENSE"} {
		if find(t, "../../sdk/"+file, whole) != find(t, "../../LICENSE", whole) {
			t.Errorf("sdk/%s differs from LICENSE", file)
		}
	}
}
