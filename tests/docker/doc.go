// Package docker tests the image, the Compose files and docs/containers.md with a real Docker.
//
// Its tests have the build tag "docker". "make release-check STEPS=docker" runs them through run.sh, on the
// throw-away host of host.sh. They take turns, because they share its engine.
package docker
