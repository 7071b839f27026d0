// Package kubernetes tests RaftLock in a real Kubernetes: the commands of the manual as
// they are typed, and what Kubernetes and its users do to pods and nodes. Meanwhile pods
// of ./worker hold locks, and [Check] reads their logs.
//
// The tests that need a cluster have the build tag "kubernetes". "make release-check STEPS=kubernetes" runs them
// through run.sh, which says how to choose the cluster and the tests.
package kubernetes
