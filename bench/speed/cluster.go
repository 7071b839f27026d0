package main

import (
	"context"
	"errors"
	"time"

	"github.com/raftlock/raftlock/bench/load"
)

const (
	votersCount = 5
	// startBound is how long a cluster has to form, and to recover after a fault.
	startBound = time.Minute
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
	notAtLeader place = "all but the leader"
)

// cluster is a group of servers that is measured.
type cluster struct {
	name    string // for the output
	place   place
	servers []*server
	// knowsAll: applications are given the addresses of all servers, and not that of one.
	knowsAll bool
	// leftOut has the parts that cannot be measured with this cluster.
	leftOut []part
	// driver has the applications. It is nil if they are part of the servers.
	driver *driver
	// newDriver starts another driver, which can be killed. It is nil like driver.
	newDriver func() (*driver, error)
}

// server is a process of a cluster. The voters come first.
type server struct {
	*child
	// id is how the driver calls this server if it leads.
	id string
	// address is what applications connect to.
	address string
	// driver has applications inside the server's own process, or is nil.
	driver *driver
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

// leader returns the server that leads with the highest term. If there is none, or if a server is not
// ready, it returns errLeaderChanged.
func (c *cluster) leader(ctx context.Context) (leadership, error) {
	var found leadership
	for _, s := range c.servers {
		d, addresses := s.driver, []string(nil)
		if d == nil {
			d, addresses = c.driver, c.addresses(everywhere, nil)
		}
		a, err := d.ask(ctx, load.Request{Servers: addresses})
		if err != nil {
			return found, errors.Join(errLeaderChanged, err)
		}
		if a.Leader != "" && a.Term >= found.term {
			found = leadership{server: c.byID(a.Leader), term: a.Term}
		}
		if s.driver == nil {
			break // it has answered for all servers
		}
	}
	if found.server == nil {
		return found, errLeaderChanged
	}
	return found, nil
}

func (c *cluster) byID(id string) *server {
	for _, s := range c.servers {
		if s.id == id {
			return s
		}
	}
	return nil
}

// waitReady waits until the cluster has a leader that every server knows.
func (c *cluster) waitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startBound)
	defer cancel()
	return waitUntil(ctx, "wait for a leader of "+c.name, c.processes(), func() (bool, error) {
		_, err := c.leader(ctx)
		return err == nil, err
	})
}

// addresses returns those that an application at a place connects to.
func (c *cluster) addresses(p place, leader *server) (out []string) {
	for i, s := range c.servers {
		switch {
		case c.knowsAll, p == everywhere:
		case p == atLeader && s == leader:
		case p == atForwarder && i >= votersCount:
		case p == atVoter && s != leader && len(out) == 0:
		case p == notAtLeader && s != leader:
		default:
			continue
		}
		out = append(out, s.address)
	}
	return out
}

// measure runs a workload. If it returns errLeaderChanged, the measurement must be
// repeated.
func (c *cluster) measure(ctx context.Context, q load.Request) (load.Sample, error) {
	leader, err := c.leader(ctx)
	if err != nil {
		return load.Sample{}, err
	}
	d := leader.driver
	if d == nil {
		d = c.driver
	}
	q.Servers = c.addresses(c.place, leader.server)
	q.Cluster = pids(c.processes())
	a, err := d.ask(ctx, q)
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
