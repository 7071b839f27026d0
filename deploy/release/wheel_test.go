package release

import (
	"debug/macho"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func TestWheelsAndManualNameTheMacOSThatGoNeeds(t *testing.T) {
	needs.Only(t, "packages")
	const buildVersion = 0x32 // LC_BUILD_VERSION, whose fourth word is the minimum version
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "main.go"), []byte("package main\nfunc main() {}\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	program := filepath.Join(dir, "program")
	build := exec.Command("go", "build", "-o", program, filepath.Join(dir, "main.go"))
	build.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS=darwin", "GOARCH=arm64")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	file, err := macho.Open(program)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = file.Close() }()
	var want string
	for _, load := range file.Loads {
		if raw := load.Raw(); file.ByteOrder.Uint32(raw) == buildVersion {
			want = fmt.Sprint(file.ByteOrder.Uint32(raw[12:]) >> 16)
		}
	}
	for _, claim := range []struct{ file, pattern string }{
		{"pack_wheel.py", `macosx_(\d+)_0_x86_64`},
		{"pack_wheel.py", `macosx_(\d+)_0_arm64`},
		{"../../docs/install-other.md", `macOS (\d+) or later`},
	} {
		if got := find(t, claim.file, claim.pattern); got != want {
			t.Errorf("%s claims macOS %s, and Go's programs need %q", claim.file, got, want)
		}
	}
}
