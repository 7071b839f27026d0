// Package clients tests sdk/node and sdk/java on a real agent. It runs their own tests, and the
// example of each README in a project outside the clone that has installed the package.
//
// It uses what "make node-driver" and "make java-driver" have built, and leaves a test out if that
// is missing.
package clients
