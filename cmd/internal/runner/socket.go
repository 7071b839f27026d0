package runner

import raftlock "github.com/raftlock/raftlock/sdk/go"

// socket returns the path on which the agent is expected now.
func (c *Config) socket() string {
	if c.FindSocket {
		return raftlock.Socket()
	}
	return c.Socket
}

// newClient returns a client without a grace, because a run closes its session only when its job is gone.
// It has no program name: the lock's metadata names the job, unless the run is anonymous.
func (c *Config) newClient() (*raftlock.Client, error) {
	options := []raftlock.Option{raftlock.WithTTL(c.TTL), raftlock.WithGrace(0), raftlock.WithProgramName("")}
	if !c.FindSocket {
		options = append(options, raftlock.WithSocket(c.Socket))
	}
	return raftlock.NewClient(options...)
}
