package hraft

import (
	"reflect"

	"github.com/hashicorp/raft"
)

// The fault (hashicorp/raft#498): Future.Error can block forever and cannot be interrupted, which
// leaks the calling goroutine.
//
// When: for example, Raft shuts down while the state machine's goroutine holds the future.
//
// The repair: the library's futures have an exported field for this, ShutdownCh. When
// that channel is closed, Error returns raft.ErrRaftShutdown. But the library sets the
// field in a few of its futures only, and it belongs to a type that is not exported. So
// canStop sets it by reflection.
//
// Tests: TestFuturesCanBeStopped, and TestCloseIsBounded in package consensus.

// Wait returns the answer of f. If stop is closed before that, Wait returns
// raft.ErrRaftShutdown. stop must not be nil.
func Wait(f raft.Future, stop chan struct{}) error {
	canStop(f, stop)
	return f.Error()
}

// canStop makes f.Error return when stop is closed. It must be called before f.Error. It
// returns false if the library has changed so that this is not possible. The wait then
// ends only when the library answers.
func canStop(f raft.Future, stop chan struct{}) bool {
	v := reflect.ValueOf(f)
	if v.Kind() != reflect.Pointer || v.Elem().Kind() != reflect.Struct {
		return false
	}
	field := v.Elem().FieldByName("ShutdownCh")
	if !field.IsValid() || !field.CanSet() || field.Type() != reflect.TypeOf(stop) || !field.IsNil() {
		return false
	}
	field.Set(reflect.ValueOf(stop))
	return true
}
