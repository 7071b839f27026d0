// Package datadir keeps an agent's data directory: it locks it, stores small files in it durably, and
// notices when it loses a file that the next start needs.
//
// A member whose data was deleted while it ran does not start again as a new server, which would repeat
// fencing tokens: [Watch] marks the directory, and [Open] refuses a marked one. The package does not
// know what the files mean, and has no goroutines.
package datadir
