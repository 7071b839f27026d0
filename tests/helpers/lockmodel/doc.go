// Package lockmodel is a second implementation of the lock rules, for the tests of fsm and for the
// simulator. It is written from DESIGN.md and not from the code, so that the two do not have
// the same mistakes, and takes only types and the validation of commands from fsm.
//
// It is as simple as possible, and slow. It has no snapshots and no shared data. Of the limits it knows
// only how much one command ends, so a test that reaches another one cannot use it.
//
// A Model starts no goroutine, and only one at a time may use it.
package lockmodel
