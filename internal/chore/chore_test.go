package chore

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestChoresEndAtWholeSeconds(t *testing.T) {
	for age, want := range map[time.Duration]time.Duration{
		0: 2 * time.Second, 3 * time.Millisecond: 1997 * time.Millisecond, time.Hour + 900*time.Millisecond: 1100 * time.Millisecond,
	} {
		if got := until(2*time.Second, age); got != want {
			t.Errorf("at the age of %v it waits for %v, want %v", age, got, want)
		}
	}
}

func TestVirtualTimeIsExact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		if took := (<-After(time.Second)).Sub(began); took != time.Second {
			t.Errorf("waited for %v", took)
		}
	})
}
