package mixed

import (
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func TestQuick(t *testing.T) { t.Logf("short=%v", needs.Short()) }
func TestSlow(t *testing.T)  { needs.Slow(t) }
func TestLong(t *testing.T)  { needs.Long(t) }
func TestTool(t *testing.T)  { needs.Programs(t, "no-such-program") }

func TestRelease(t *testing.T) { needs.Only(t, "agents") }
