// Package promise searches the orders of events for one in which a lock ends for its holder after
// somebody else can get it. tests/sim/promise/README.md says what it covers and assumes, and how to run it.
//
// A world has the real client, agent, leader, proposer and state machine, and the queues between them.
// The files stepwise.go of their packages replace the goroutines, so everything here needs the build
// tag "stepwise".
//
//   - pipes.go lists the queues and goroutines. Left alone, the first one that has work takes a step.
//   - events.go lists what the search can make happen instead. Each costs one choice.
//   - scenarios.go lists the worlds from which it begins.
//   - check.go has the promise, which is checked after every step.
//   - search.go tries all schedules, and walk.go random ones.
//
// The search has its own copies of the steps of the leader's answerBeats, and of the formula for the
// deadline in service.plainLock. Change them together with the originals.
//
// To add an event, add a row to events. If it needs new state, add a field to world: hash.go finds it.
// Nothing has to be undone, because each schedule is played from the beginning, in a new world.
// The test flags -scenario and -choice aim random schedules at the new event.
package promise
