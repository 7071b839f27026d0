package released

import (
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// A Lock is what must be left of a lock when a release's data is opened.
type Lock struct {
	Name     string            `json:"name"`
	Owner    string            `json:"owner"`
	Token    uint64            `json:"token"`
	Shared   bool              `json:"shared,omitempty"`
	Metadata map[string]string `json:"metadata,omitempty"`
	// KeptHours is how long the lock must still be kept for its minimum time, at least.
	KeptHours int `json:"kept_hours,omitempty"`
	// Holders is empty unless there are several.
	Holders []Holder `json:"holders,omitempty"`
}

// A Holder is one of several holders of a Lock.
type Holder struct {
	Owner string `json:"owner"`
	Token uint64 `json:"token"`
}

// LockOf describes a lock that was listed with its holders.
func LockOf(info raftlock.LockInfo) Lock {
	l := Lock{Name: info.Name, Owner: info.Owner, Token: info.Token, Shared: info.Shared, Metadata: info.Metadata, KeptHours: int(info.Kept / time.Hour)}
	if len(info.HeldBy) > 1 {
		for _, h := range info.HeldBy {
			l.Holders = append(l.Holders, Holder{h.Owner, h.Token})
		}
	}
	return l
}
