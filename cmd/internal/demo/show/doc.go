// Package show is the web page of a demo. Visitors see the agents, the workers that compete for a
// lock, and the logbook that the workers write. Visitors can inject faults, or play
// a guided tour (the story).
//
//   - [Board] has everything that the page shows. The demo and its workers change it.
//   - [Server] sends it to browsers, and passes on what visitors want to do.
//   - [Story] breaks things step by step, and says what happens.
//
// Access needs the secret in the page's URL. The server listens on loopback only, and
// refuses cross-site requests.
//
// A [Server] has the goroutines of net/http, and a [Story] has one while it plays. Their Close
// methods wait for them.
package show
