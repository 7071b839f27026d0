// Package release builds what users install: packages, archives, images, wheels and npm
// packages (build.sh, which "make release" calls), and has the scripts that a package runs on
// a host. lifecycle.sh installs, upgrades and removes the packages in fresh roots.
//
// That takes minutes, so "make release-check STEPS=packages" does it. The Go tests of this directory check
// that versions agree, what the scripts do, and the third-party notices (notices.sh). The package
// exports nothing.
package release
