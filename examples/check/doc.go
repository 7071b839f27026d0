// Package check has the tests of check.sh, with which users check that a lock protects their work.
// README.md explains the script. The tests run it against a real agent and a real PostgreSQL, on the
// applications of testdata/app.sh.
//
// CI runs a few of them, and "make release-check STEPS=clients" runs all.
package check
