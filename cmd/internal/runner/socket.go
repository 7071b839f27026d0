package runner

import raftlock "github.com/raftlock/raftlock/sdk/go"

// socket returns the path on which the agent is expected now.
func (c *Config) socket() string {
	if c.FindSocket {
		return raftlock.Socket()
	}
	return c.Socket
}

func (c *Config) newClient() (*raftlock.Client, error) {
	if c.FindSocket {
		return raftlock.NewClient(raftlock.WithTTL(c.TTL))
	}
	return raftlock.NewClient(raftlock.WithSocket(c.Socket), raftlock.WithTTL(c.TTL))
}
