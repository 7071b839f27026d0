package tenant

import "github.com/raftlock/raftlock/internal/telemetry/measure"

// The patterns of the metrics match the names that applications use, which lack the tenant's prefix.

type recorder struct {
	measure.Recorder
	sidecar *Sidecar
}

func (r recorder) Took(lock string) { r.Recorder.Took(r.sidecar.Prefix().Short(lock)) }

func (s *Sidecar) holdAges() []measure.Hold {
	holds := s.HoldAges()
	for i, h := range holds {
		holds[i].Lock = s.Prefix().Short(h.Lock)
	}
	return holds
}
