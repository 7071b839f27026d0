// Package console has what several of the CLI's commands need to talk to their user: a [Log] that
// never blocks, advice for common errors, and descriptions of locks. Only a Log has a goroutine.
package console
