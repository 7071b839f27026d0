package devagent

import (
	"context"
	"testing"
	"time"
)

const pollEvery = 20 * time.Millisecond

// Eventually repeats try until it succeeds. If the time is up first, it returns the last error.
// A slow try, such as one that starts a process, gets a longer pause, to leave the CPUs to the agents.
func Eventually(within time.Duration, try func() error) error {
	for end := time.Now().Add(within); ; {
		began := time.Now()
		if err := try(); err == nil || time.Now().After(end) {
			return err
		}
		time.Sleep(min(max(pollEvery, 4*time.Since(began)), 10*pollEvery, time.Until(end)))
	}
}

// Until is Eventually for a test, which it ends if the time is up. what names the wait.
func Until(t testing.TB, within time.Duration, what string, try func() error) {
	t.Helper()
	if err := Eventually(within, try); err != nil {
		t.Fatalf("not within %v: %s: %v", within, what, err)
	}
}

// Happens reports whether a condition becomes true in time.
func Happens(within time.Duration, condition func() bool) bool {
	return Eventually(within, func() error {
		if !condition() {
			return context.DeadlineExceeded
		}
		return nil
	}) == nil
}

// Await is Until for a condition.
func Await(t testing.TB, within time.Duration, what string, condition func() bool) {
	t.Helper()
	if !Happens(within, condition) {
		t.Fatalf("not within %v: %s", within, what)
	}
}

// Must ends the test if err is not nil.
func Must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
