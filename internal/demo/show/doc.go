// Package show is the web page of a demo. Visitors see the agents, the workers that compete for a
// lock, and the logbook that the workers write. They can break the agents, and have a short story
// told.
//
//   - [Board] has everything that the page shows. The demo and its workers change it.
//   - [Server] sends it to browsers, and passes on what visitors want to do.
//   - [Story] breaks things step by step, and says what happens.
//
// Only somebody who has the link can open the page or do anything: the link has a secret, the
// server listens on loopback only, and it refuses requests from other web sites.
//
// A [Server] has the goroutines of net/http, and a [Story] has one while it is told. Their Close
// methods wait for them.
package show
