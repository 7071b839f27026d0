package raftlock

import (
	"time"
	"unicode/utf8"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/errortext"
	"github.com/raftlock/raftlock/internal/names"
)

// These limits are the cluster's. The SDK checks them too, so that its errors can name the caller's
// parameter. It also checks for valid UTF-8, which protobuf strings require.
const (
	metadataBytesMax = 4 << 10
	permitsMax       = 4096
)

// checkName validates a lock name. Its errors omit the name, because the callers add it.
func checkName(name string) error {
	if complaint := names.Check(name); complaint != "" {
		return invalid("the lock name %s", complaint)
	}
	return nil
}

func checkText(parameter, text string) error {
	if !utf8.ValidString(text) {
		return invalid("%s must be valid UTF-8, got %s", parameter, errortext.Quote(text))
	}
	return nil
}

// checkMetadataText is checkText for all keys and values.
func checkMetadataText(parameter string, metadata map[string]string) error {
	for k, v := range metadata {
		if !utf8.ValidString(k) || !utf8.ValidString(v) {
			return invalid("%s must be valid UTF-8, got %s: %s", parameter, errortext.Quote(k), errortext.Quote(v))
		}
	}
	return nil
}

func checkMetadata(metadata map[string]string) error {
	size := 0
	for k, v := range metadata {
		size += len(k) + len(v)
	}
	if size > metadataBytesMax {
		return invalid("the metadata must have at most %d bytes, got %d", metadataBytesMax, size)
	}
	return checkMetadataText("the metadata", metadata)
}

func checkTTL(parameter string, ttl time.Duration) error {
	if ttl < TTLMin || ttl > TTLMax {
		return invalid("%s must be %v to 24h, got %v", parameter, TTLMin, ttl)
	}
	return nil
}

func checkPermits(parameter string, n int) error {
	if n < 1 || n > permitsMax {
		return invalid("%s must be 1 to %d, got %d", parameter, permitsMax, n)
	}
	return nil
}

func checkMinimumTime(parameter string, d time.Duration) error {
	if d < 0 || d > HoldAtLeastMax {
		return invalid("%s must be 0 to 366 days, got %v", parameter, d)
	}
	return checkUnit(parameter, d)
}

func checkMaximumTime(parameter string, d time.Duration) error {
	if d <= 0 {
		return invalid("%s must be positive, got %v", parameter, d)
	}
	return checkUnit(parameter, d)
}

// checkUnit rejects a duration that must be a number without its unit, as in WithHoldAtLeast(300).
func checkUnit(parameter string, d time.Duration) error {
	if d > 0 && d < time.Millisecond {
		return invalid("%s must be at least 1ms, got %v. A time.Duration counts nanoseconds: multiply the number by its unit, such as time.Second", parameter, d)
	}
	return nil
}

// checkTerms rejects a shared lock with permits or with a minimum time.
func checkTerms(t *raftlockv1.Terms) error {
	switch {
	case t.GetMode() != raftlockv1.Mode_MODE_SHARED:
	case t.Permits > 0:
		return invalid("permits (%d) cannot be combined with a shared lock", t.Permits)
	case t.LeastNanos > 0:
		return invalid("a minimum time (%v) cannot be combined with a shared lock", toDuration(t.LeastNanos))
	}
	return nil
}
