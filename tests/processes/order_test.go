package processes

import (
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// An order tells an application what to do. The application sends an answer when it has
// done that, so answers can come in another sequence than their orders. Both are one line
// of JSON.
type order struct {
	ID int    `json:"id"`
	Do string `json:"do"`
	// Session and Lock are names that the test chooses. If several sessions take the same
	// lock, Lock means the handle of the last one.
	Session string        `json:"session,omitempty"`
	Lock    string        `json:"lock,omitempty"`
	Socket  string        `json:"socket,omitempty"`
	TTL     time.Duration `json:"ttl,omitempty"`
	// Patience is the time limit for the call. 0 means 30 seconds.
	Patience time.Duration `json:"patience,omitempty"`
	Try      bool          `json:"try,omitempty"`
	Stale    bool          `json:"stale,omitempty"`
	// For the order "crowd": Count is the number of sessions, and Each the number of
	// locks in each session.
	Count int `json:"count,omitempty"`
	Each  int `json:"each,omitempty"`
}

// answer is the answer to an order. Its times are readings of CLOCK_BOOTTIME.
type answer struct {
	ID       int                `json:"id"`
	Failure  *failure           `json:"failure,omitempty"`
	Began    time.Duration      `json:"began"`
	Ended    time.Duration      `json:"ended"`
	Token    uint64             `json:"token,omitempty"`
	Deadline time.Duration      `json:"deadline,omitempty"`
	Valid    bool               `json:"valid,omitempty"`
	Pass     string             `json:"pass,omitempty"`
	PID      int                `json:"pid,omitempty"`
	Alive    int                `json:"alive,omitempty"`
	Info     *raftlock.LockInfo `json:"info,omitempty"`
	Watch    *watchLog          `json:"watch,omitempty"`
	Turns    []turn             `json:"turns,omitempty"`
	Spans    []toldSpan         `json:"spans,omitempty"`
}

// toldSpan is a span that an application returns in an answer, because it does not send
// spans itself. Ids are hexadecimal, and times are nanoseconds since 1970.
type toldSpan struct {
	Name   string `json:"name"`
	Trace  string `json:"trace"`
	Span   string `json:"span"`
	Parent string `json:"parent"`
	Began  uint64 `json:"began"`
	Ended  uint64 `json:"ended"`
}

// failure is an error that the SDK has returned.
type failure struct {
	Text    string `json:"text"`
	Reason  string `json:"reason"`
	Applied string `json:"applied"`
	// Over means that the order's Patience has passed.
	Over bool `json:"over"`
}

func (f *failure) Error() string { return f.Text }

// watchLog summarises what a holder has seen of its own handle. It looks at the handle
// about every millisecond. The time of a look is when it began.
type watchLog struct {
	Looks int `json:"looks"`
	// LastValid is the time of the last look that saw a valid handle. FirstLost is the
	// time of the first look that saw a lost one, or 0 if there was none.
	LastValid time.Duration `json:"last_valid"`
	FirstLost time.Duration `json:"first_lost"`
	// Again is how many looks saw a valid handle after one had seen a lost one.
	Again int `json:"again"`
	// Deadline is the latest holder deadline that any look saw.
	Deadline time.Duration `json:"deadline"`
	// Gap is the longest time between two looks.
	Gap time.Duration `json:"gap"`
}

// unbroken reports whether there were looks, and all of them saw a valid handle.
func (w *watchLog) unbroken() bool { return w.Looks > 0 && w.FirstLost == 0 }

// turn is one lock and unlock of a worker.
type turn struct {
	Began  time.Duration `json:"began"`
	Held   time.Duration `json:"held"`
	Ended  time.Duration `json:"ended"`
	Token  uint64        `json:"token"`
	Failed string        `json:"failed,omitempty"`
}
