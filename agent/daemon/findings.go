package daemon

import "github.com/raftlock/raftlock/internal/finding"

// findings returns agent.Config.Findings. It judges the settings only once.
func (d *Daemon) findings() func() finding.List {
	loopback, outer := d.opt.Addresses().LoopbackRemark(), d.opt.Addresses().OuterRemark()
	return func() finding.List {
		list := d.problems.List()
		list.Add(loopback, outer, d.certificateRefused(), d.trust.ExpiringCA(), d.pool.UDPProblem(), d.pool.LookupProblem())
		if err := d.trust.Shortage(); err != nil && !finding.AddressLost.In(list) { // a lost address causes the same error
			list.Add(finding.CannotConnect.New(finding.Values{"error": err}))
		}
		list.Add(d.pool.JoinProblem())
		return list
	}
}
