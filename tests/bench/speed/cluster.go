package main

import (
	"context"
	"errors"
	"time"

	"github.com/raftlock/raftlock/tests/bench/load"
)

const (
	votersDefault = 5
	// startTimeout is how long a cluster has to form, and to recover after a fault.
	startTimeout = time.Minute
)

// errLeaderChanged: the leader changed during the measurement, or there was none.
var errLeaderChanged = errors.New("the leader changed")

// place says which servers the applications connect to.
type place string

const (
	atVoter     place = "voter" // one that does not lead
	atLeader    place = "leader"
	atForwarder place = "forwarder"
	everywhere  place = "all"
)

// cluster is a group of servers that is measured.
type cluster struct {
	name    string // for the output
	place   place
	servers []*server
	voters  int // how many of the agents vote
	// knowsAll: applications are given the addresses of all servers, and not that of one.
	knowsAll bool
	// etcdctl is the path of that program, if this is a cluster of etcd.
	etcdctl string
	// leftOut has the parts that cannot be measured with this cluster.
	leftOut []part
	// driver has the applications.
	driver *driver
	// newDriver starts another driver, which can be killed.
	newDriver func() (*driver, error)
}

// server is a process of a cluster. The voters come first.
type server struct {
	*child
	// id is the name by which the driver reports this server as leader.
	id string
	// address is what applications connect to.
	address string
}

// leadership says who leads, and since when.
type leadership struct {
	*server
	term uint64
}

func (c *cluster) processes() (out []*child) {
	for _, s := range c.servers {
		out = append(out, s.child)
	}
	return out
}

// leader returns the server that leads. If there is none, or if a server is not ready, it returns errLeaderChanged.
func (c *cluster) leader(ctx context.Context) (leadership, error) {
	a, err := c.driver.ask(ctx, load.Request{Servers: c.addresses(everywhere, nil)})
	if err != nil {
		return leadership{}, errors.Join(errLeaderChanged, err)
	}
	for _, s := range c.servers {
		if s.id == a.Leader {
			return leadership{server: s, term: a.Term}, nil
		}
	}
	return leadership{}, errLeaderChanged
}

// waitReady waits until the cluster has a leader that every server knows.
func (c *cluster) waitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	return waitUntil(ctx, "wait for a leader of "+c.name, c.processes(), func() (bool, error) {
		_, err := c.leader(ctx)
		return err == nil, err
	})
}

// addresses returns the addresses that applications at a place connect to. The leader comes last: its
// clients save a round trip, so a single client must not use it.
func (c *cluster) addresses(p place, leader *server) (out []string) {
	var last []string
	for i, s := range c.servers {
		switch {
		case c.knowsAll:
			out = append(out, s.address)
		case s == leader:
			if p == everywhere || p == atLeader {
				last = append(last, s.address)
			}
		case p == everywhere, p == atForwarder && i >= c.voters, p == atVoter && len(out) == 0:
			out = append(out, s.address)
		}
	}
	return append(out, last...)
}

// measure runs a workload. If it returns errLeaderChanged, the measurement must be
// repeated.
func (c *cluster) measure(ctx context.Context, q load.Request) (load.Sample, error) {
	leader, err := c.leader(ctx)
	if err != nil {
		return load.Sample{}, err
	}
	q.Servers = c.addresses(c.place, leader.server)
	q.Cluster = pids(c.processes())
	a, err := c.driver.ask(ctx, q)
	if ctx.Err() != nil {
		return a.Sample, ctx.Err()
	}
	if dead := firstDead(c.processes()); dead != nil {
		return a.Sample, errors.Join(dead, err)
	}
	if now, nowErr := c.leader(ctx); nowErr != nil || now != leader {
		return a.Sample, errors.Join(errLeaderChanged, err, nowErr)
	}
	return a.Sample, err
}
