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
func (c *Config) newClient() (*raftlock.Client, error) {
	options := []raftlock.Option{raftlock.WithTTL(c.TTL), raftlock.WithGrace(0)}
	if !c.FindSocket {
		options = append(options, raftlock.WithSocket(c.Socket))
	}
	return raftlock.NewClient(options...)
}
