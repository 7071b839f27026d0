// Package portable runs the code for macOS on Linux. Its tests build both programs with the build tag
// portable, and use them as a developer on a Mac would. They cannot run the files named *_darwin.go,
// nor show that macOS behaves as its sources say. "make portable-test" also vets those files.
//
// It has only tests.
package portable
