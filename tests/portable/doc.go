// Package portable tests the code for macOS. Its tests use both programs as a developer on a Mac would.
// On Linux ("make release-check STEPS=platforms") they build the programs with the build tag portable. There they cannot
// run the files named *_darwin.go, nor show that macOS behaves as its sources say: the workflow test.yml
// does that, on a Mac.
//
// It has only tests.
package portable
