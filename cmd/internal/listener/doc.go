// Package listener finds the process that listens on a Unix socket. It starts no goroutine.
package listener
