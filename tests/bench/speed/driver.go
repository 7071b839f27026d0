package main

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/raftlock/raftlock/tests/bench/load"
)

// answerGrace is how long a driver may take to answer, in addition to twice the measurement.
const answerGrace = 90 * time.Second

// driver is a process that has the applications of a cluster. Package load says what it does.
type driver struct {
	*child
	requests *json.Encoder
	answers  chan load.Answer // closed when the process has ended
}

func startDriver(c *children, name string, o startOptions) (*driver, error) {
	o.connected = true
	p, err := c.start(name, o)
	if err != nil {
		return nil, err
	}
	d := &driver{child: p, requests: json.NewEncoder(p.stdin), answers: make(chan load.Answer, 1)}
	p.reading.Go(d.read)
	return d, nil
}

// read reads the answers until the process ends. It never blocks on the channel,
// because the next question is asked only after the last one was answered.
func (d *driver) read() {
	defer close(d.answers)
	from := json.NewDecoder(d.stdout)
	for {
		var a load.Answer
		if from.Decode(&a) != nil {
			return
		}
		d.answers <- a
	}
}

// ask sends a request and waits for the answer.
func (d *driver) ask(ctx context.Context, q load.Request) (load.Answer, error) {
	if err := d.requests.Encode(q); err != nil {
		return load.Answer{}, fmt.Errorf("ask %s: %w", d.name, err)
	}
	select {
	case a, ok := <-d.answers:
		switch {
		case !ok:
			return a, fmt.Errorf("%s has closed its output", d.name)
		case a.Error != "":
			return a, fmt.Errorf("%s: %s", d.name, a.Error)
		}
		return a, nil
	case <-time.After(2*q.Duration + answerGrace):
		return load.Answer{}, fmt.Errorf("%s does not answer", d.name)
	case <-ctx.Done():
		return load.Answer{}, ctx.Err()
	}
}
