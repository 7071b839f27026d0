// Package cleanup tests on real agents what docs/cleanup.md promises: an operator finds out who has
// left locks or connections behind, and gets rid of them.
package cleanup
