package telemetry

import (
	"context"
	"errors"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/raftlock/raftlock/internal/telemetry/measure"
)

// Instruments has the metrics of one agent. All methods may be called on nil, from any
// goroutine, and with mutexes held: they never block, and never call back into the
// agent.
type Instruments struct {
	acquires labelledCounter
	releases labelledCounter
	renewals metric.Int64Counter
	expired  metric.Int64Counter

	acquire, wait, hold labelledHistogram
	renew, commit       metric.Float64Histogram

	rpcs     metric.Int64Counter
	refusals metric.Int64Counter
	rpcTook  metric.Float64Histogram
	calls    calls
	hour     lastHour

	state       stateGauges
	certificate certificateGauge
}

// newInstruments makes every metric of the table. An error means a mistake in the table
// or a failure of the meter.
func newInstruments(m metric.Meter, patterns []Pattern) (*Instruments, error) {
	b := builder{meter: m}
	i := &Instruments{
		acquires: b.labelledCounter(acquireTotal),
		releases: b.labelledCounter(releaseTotal),
		renewals: b.counter(renewTotal),
		expired:  b.counter(expiredTotal),
		acquire:  b.labelledHistogram(acquireSeconds, quickBounds),
		wait:     b.labelledHistogram(waitSeconds, slowBounds),
		hold:     b.labelledHistogram(holdSeconds, slowBounds),
		renew:    b.histogram(renewSeconds, quickBounds),
		commit:   b.histogram(commitSeconds, quickBounds),
		rpcs:     b.counter(rpcTotal),
		refusals: b.counter(refusalsTotal),
		rpcTook:  b.histogram(rpcSeconds, quickBounds),
	}
	i.renewals.Add(noCall, 0) // export the counter as 0 before the first renewal
	i.expired.Add(noCall, 0)  // on every agent, or the first expiry at a new leader would be no increase
	i.state, i.certificate = b.stateGauges(patterns), b.certificateGauge()
	if err := errors.Join(b.errs...); err != nil {
		return nil, err
	}
	return i, nil
}

// noCall is the context of measurements that do not belong to a call.
var noCall = context.Background()

// Acquired counts an acquire that has its final outcome: Granted, Held, Cancelled,
// Refused, Ended or Failed.
func (i *Instruments) Acquired(outcome string) {
	if i != nil {
		i.acquires.add(outcome)
	}
}

// AcquireAnswered records an acquire's latency until its first answer. outcome is Queued,
// or any outcome that Acquired accepts.
func (i *Instruments) AcquireAnswered(ctx context.Context, outcome string, took time.Duration) {
	if i != nil {
		i.acquire.record(ctx, outcome, took)
		i.hour.record(time.Now(), took)
	}
}

// Waited records how long an acquire was in the queue, until it was Granted, Cancelled,
// Ended or Failed.
func (i *Instruments) Waited(ctx context.Context, outcome string, took time.Duration) {
	if i != nil {
		i.wait.record(ctx, outcome, took)
	}
}

// Released counts a hold that ended. how is Released, Lost, Revoked or SessionEnded.
func (i *Instruments) Released(how string) {
	if i != nil {
		i.releases.add(how)
	}
}

// HeldFor records how long a lock was held, when the hold has ended.
func (i *Instruments) HeldFor(how string, took time.Duration) {
	if i != nil {
		i.hold.record(noCall, how, took)
	}
}

// Renewed counts renewals that moved a hold's deadline. One heartbeat may renew many
// sessions, which are counted in one call.
func (i *Instruments) Renewed(sessions int) {
	if i != nil && sessions > 0 {
		i.renewals.Add(noCall, int64(sessions))
	}
}

// HoldsExpired counts holds that this agent, as the leader, has ended with their expired session.
func (i *Instruments) HoldsExpired(holds int) {
	if i != nil {
		i.expired.Add(noCall, int64(holds))
	}
}

// BeatAnswered records how long the leader took to answer a heartbeat.
func (i *Instruments) BeatAnswered(took time.Duration) {
	if i != nil {
		i.renew.Record(noCall, took.Seconds())
	}
}

// Committed records how long a command took from its proposal until it was applied.
func (i *Instruments) Committed(took time.Duration) {
	if i != nil {
		i.commit.Record(noCall, took.Seconds())
	}
}

// Called counts a finished call and records its duration. rpc is a gRPC method or a route
// pattern, never a raw path, whose cardinality is unbounded. code is a gRPC code's name
// or an HTTP status.
func (i *Instruments) Called(ctx context.Context, rpc, code string, took time.Duration) {
	if i == nil {
		return
	}
	o := i.calls.optionsFor(rpc, code)
	i.rpcs.Add(ctx, 1, o.add...)
	i.rpcTook.Record(ctx, took.Seconds(), o.record...)
}

// Answered counts a request on a session's stream as a separate call. request is acquire,
// release or set_ttl. The API's reason becomes the label code.
func (i *Instruments) Answered(request, reason string, took time.Duration) {
	switch request {
	case "acquire":
		i.Called(noCall, measure.SessionAcquire, reason, took)
	case "release":
		i.Called(noCall, measure.SessionRelease, reason, took)
	case "set_ttl":
		i.Called(noCall, measure.SessionSetTTL, reason, took)
	}
}

// Refused counts a request that was answered with one of the API's reasons. rpc is as in Called. OK is no
// refusal, and neither are CANCELLED and RELEASED, with which the caller's own act ends a request.
func (i *Instruments) Refused(rpc, reason string) {
	if i != nil && reason != "OK" && reason != "CANCELLED" && reason != "RELEASED" {
		i.refusals.Add(noCall, 1, metric.WithAttributes(attribute.String("rpc", rpc), attribute.String("reason", reason)))
	}
}

// calls caches the metric options for each pair of rpc and code. Both labels have bounded
// cardinality, so the map is bounded too.
type calls struct{ seen sync.Map }

type callKey struct{ rpc, code string }

type callOptions struct {
	add    []metric.AddOption
	record []metric.RecordOption
}

func (c *calls) optionsFor(rpc, code string) *callOptions {
	k := callKey{rpc, code}
	if o, ok := c.seen.Load(k); ok {
		return o.(*callOptions)
	}
	set := metric.WithAttributeSet(attribute.NewSet(attribute.String("rpc", rpc), attribute.String("code", code)))
	o, _ := c.seen.LoadOrStore(k, &callOptions{[]metric.AddOption{set}, []metric.RecordOption{set}})
	return o.(*callOptions)
}

// labelledCounter is a counter with one label. Its options are made only once.
type labelledCounter struct {
	counter metric.Int64Counter
	options map[string][]metric.AddOption
}

// add increments the counter for a label value. It ignores values that the metric table
// does not list.
func (l labelledCounter) add(value string) {
	if o, ok := l.options[value]; ok {
		l.counter.Add(noCall, 1, o...)
	}
}

// labelledHistogram is a histogram of seconds with one label.
type labelledHistogram struct {
	histogram metric.Float64Histogram
	options   map[string][]metric.RecordOption
}

func (t labelledHistogram) record(ctx context.Context, value string, took time.Duration) {
	if o, ok := t.options[value]; ok {
		t.histogram.Record(ctx, took.Seconds(), o...)
	}
}

// builder makes instruments from the table, and collects the errors.
type builder struct {
	meter metric.Meter
	errs  []error
}

func (b *builder) addError(err error) {
	if err != nil {
		b.errs = append(b.errs, err)
	}
}

func (b *builder) counter(name string) metric.Int64Counter {
	c, err := b.meter.Int64Counter(name, metric.WithDescription(tableRow(name).Help))
	b.addError(err)
	return c
}

func (b *builder) histogram(name string, bounds []float64) metric.Float64Histogram {
	h, err := b.meter.Float64Histogram(name, metric.WithDescription(tableRow(name).Help), metric.WithUnit(tableRow(name).Unit),
		metric.WithExplicitBucketBoundaries(bounds...))
	b.addError(err)
	return h
}

func (b *builder) labelledCounter(name string) labelledCounter {
	l := labelledCounter{counter: b.counter(name), options: make(map[string][]metric.AddOption)}
	for value, set := range attributeSets(tableRow(name)) {
		l.options[value] = []metric.AddOption{metric.WithAttributeSet(set)}
		l.counter.Add(noCall, 0, l.options[value]...) // so that every series is shown from the start
	}
	return l
}

func (b *builder) labelledHistogram(name string, bounds []float64) labelledHistogram {
	t := labelledHistogram{histogram: b.histogram(name, bounds), options: make(map[string][]metric.RecordOption)}
	for value, set := range attributeSets(tableRow(name)) {
		t.options[value] = []metric.RecordOption{metric.WithAttributeSet(set)}
	}
	return t
}

// attributeSets returns, for each value of a metric's only label, the attribute set
// with that value.
func attributeSets(m Metric) map[string]attribute.Set {
	out := make(map[string]attribute.Set)
	for _, value := range m.Labels[0].Values {
		out[value] = attribute.NewSet(attribute.String(m.Labels[0].Name, value))
	}
	return out
}
