//go:build docker

package docker

import (
	"strconv"
	"testing"
)

// maxContextMB is about twice the size of the repository's files.
const maxContextMB = 40

func (s shell) buildCommand() string { return s.blocks("TestBothBuilders", 1)[0] }

// needImage builds the image, unless an earlier test has left it.
func (s shell) needImage() {
	s.Helper()
	s.run("docker image inspect raftlock || DOCKER_BUILDKIT=1 " + s.buildCommand())
}

func TestBothBuilders(t *testing.T) {
	t.Run("classic", func(t *testing.T) {
		s := newShell(t)
		// BuildKit reads the same .dockerignore, but reports only what has changed since its last build.
		size := s.want(`context to Docker daemon +([\d.]+)MB\s+Step 1/`, "DOCKER_BUILDKIT=0 "+s.buildCommand())
		t.Logf("the context has %s MB", size)
		if mb, err := strconv.ParseFloat(size, 64); err != nil || mb > maxContextMB {
			t.Errorf("want at most %d MB: add to .dockerignore", maxContextMB)
		}
		s.checkImage()
	})
	t.Run("BuildKit", func(t *testing.T) {
		s := newShell(t)
		s.want("exporting to image", "DOCKER_BUILDKIT=1 "+s.buildCommand())
		s.checkImage()
	})
}

// checkImage checks the modes and owners in the image, and takes a lock with it.
func (s shell) checkImage() {
	s.Helper()
	const want = `drwxr-xr-x 65532/65532 run/
drwxr-x--- 65532/65532 run/raftlock/
drwxr-xr-x 0/0 usr/
drwxr-xr-x 0/0 usr/bin/
-rwxr-xr-x 0/0 usr/bin/raftlock
-rwxr-xr-x 0/0 usr/bin/raftlock-sidecar
drwxr-xr-x 65532/65532 var/
drwxr-xr-x 65532/65532 var/lib/
drwx------ 65532/65532 var/lib/raftlock/`
	got := s.run(`docker export $(docker create raftlock) | tar -tv --numeric-owner |
		awk '$6 ~ /^(run|usr|var)/ && $6 !~ /share/ { print $1, $2, $6 }'`)
	if got != want {
		s.Errorf("the image has\n%s\nwant\n%s", got, want)
	}
	s.startCluster()
}
