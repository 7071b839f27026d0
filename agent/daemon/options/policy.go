package options

import "github.com/raftlock/raftlock/agent/daemon/policyfile"

func (o Options) validatePolicy() error {
	if o.PolicyFile == "" {
		return nil
	}
	return policyfile.Check(o.PolicyFile)
}

func (o Options) policyRemarks() []string {
	if o.PolicyFile == "" {
		return nil
	}
	return policyfile.Remarks(o.PolicyFile)
}
