// Package portable tests the code for macOS. Its tests use both programs as a developer on a Mac would.
// On Linux ("make portable-test") they build the programs with the build tag portable. There they cannot
// run the files named *_darwin.go, nor show that macOS behaves as its sources say: "make macos-test"
// does that, on a Mac.
//
// It has only tests.
package portable
