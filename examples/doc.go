// Package examples holds programs that you can run. Each shows one idea; README.md lists
// them. They are written to be read: each is one file that uses the SDK as an application
// would.
//
// At its end, each program checks that mutual exclusion held, and exits with 1 if
// not. With a flag you can leave out the lock, or the guard, and see the check fail.
//
// In partitions, the workers run until they are stopped, and their store does the check.
//
// The directories grpc and protocol are different: they have clients to port, which use no SDK.
//
// The package itself contains the tests that run the programs against a real agent.
package examples
