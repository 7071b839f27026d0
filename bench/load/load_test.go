package load

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

func TestProcessorTimeIsRead(t *testing.T) {
	for name, c := range map[string]struct {
		stat string
		want time.Duration
		bad  bool
	}{
		"plain":           {stat: "7 (a) S 1 1 1 0 -1 4194304 1 2 3 4 150 50 0 0 20", want: 2 * time.Second},
		"name of fields":  {stat: "7 (a) S 1 (b) S 1 1 1 0 -1 4194304 1 2 3 4 1 2 0 0 20", want: 30 * time.Millisecond},
		"cut short":       {stat: "7 (a) S 1", bad: true},
		"not a number":    {stat: "7 (a) S 1 1 1 0 -1 4194304 1 2 3 4 x 50 0 0 20", bad: true},
		"nothing, at all": {bad: true},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := parseStat([]byte(c.stat))
			if got != c.want || (err != nil) != c.bad {
				t.Errorf("%v, %v", got, err)
			}
		})
	}
}

func TestQuantiles(t *testing.T) {
	var hundred []time.Duration
	for i := range 100 {
		hundred = append(hundred, time.Duration(i+1))
	}
	for name, c := range map[string]struct {
		of      []time.Duration
		percent int
		want    time.Duration
	}{
		"median":        {hundred, 50, 50},
		"99 of 100":     {hundred, 99, 99},
		"99 of 10":      {hundred[:10], 99, 10},
		"of one":        {hundred[:1], 50, 1},
		"of none":       {nil, 50, 0},
		"least of some": {hundred, 0, 1},
	} {
		t.Run(name, func(t *testing.T) {
			if got := quantile(c.of, c.percent); got != c.want {
				t.Errorf("got %d, want %d", got, c.want)
			}
		})
	}
}

// A program that syncs its writes by a flag of the file is counted like one that calls fdatasync.
func TestSyncsAreCounted(t *testing.T) {
	if !CanCountSyncs() {
		return // and the benchmark leaves them out
	}
	f, err := os.OpenFile(filepath.Join(t.TempDir(), "synced"), os.O_CREATE|os.O_WRONLY|syscall.O_DSYNC, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	c, err := countSyncs([]int{os.Getpid()})
	if err != nil {
		t.Fatal(err)
	}
	defer c.close()
	for range 3 {
		if _, err := f.WriteAt([]byte("x"), 0); err != nil {
			t.Fatal(err)
		}
	}
	if err := f.Sync(); err != nil {
		t.Fatal(err)
	}
	if n, err := c.count(); n != 4 || err != nil {
		t.Errorf("counted %d of 3 writes and a sync, %v", n, err)
	}
}
