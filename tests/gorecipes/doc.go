// Package gorecipes runs the manual's Go recipes against the real frameworks: two replicas,
// each with its own agent. It is a module of its own, so that nothing else depends on the frameworks.
// They take minutes to compile, so the tests need the build tag recipe. "make release-check STEPS=clients" sets it.
//
// The directories operator and scheduler have the functions that docs/controller-runtime.md and
// docs/schedulers.md leave to their readers.
package gorecipes
