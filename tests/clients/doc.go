// Package clients tests the clients as their users get them. It follows the README of each of the four
// in a project outside the clone, with a real agent and a real PostgreSQL. It also runs the tests of
// sdk/node and sdk/java, and checks their packages.
//
// It uses what "make node-driver" and "make java-driver" have built, and leaves a test out if that
// is missing.
package clients
