// Package structure checks rules for the source tree as a whole. Which package may
// import which (design section 3)? Do all links lead somewhere? Do generated
// files come from their sources? When a test fails, its message names the rule and its reason.
//
// The tests read all source files, whatever their build tags. Only for indirect imports
// do they ask "go list". They need Go and nothing else: no git, no network. They do not
// check what a compiler or "make lint" checks.
package structure
