package main

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
)

// startEtcd starts a cluster of etcd with its default settings, as its documentation starts one.
func startEtcd(ctx context.Context, c *children, net loopback, p programs, firstHost, voters int) (*cluster, error) {
	e := &cluster{name: "etcd", knowsAll: true, etcdctl: p.etcdctl}
	var members []string
	for i := range voters {
		members = append(members, fmt.Sprintf("etcd%d=http://%s:2380", i, net.host(firstHost+i)))
	}
	for i := range voters {
		name, peers, clients := fmt.Sprintf("etcd%d", i), fmt.Sprintf("http://%s:2380", net.host(firstHost+i)), fmt.Sprintf("http://%s:2379", net.host(firstHost+i))
		s, err := c.start(name, startOptions{path: p.etcd, args: []string{
			"--name", name, "--data-dir", filepath.Join(c.dir, name), "--log-level", "warn",
			"--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers,
			"--listen-client-urls", clients, "--advertise-client-urls", clients,
			"--initial-cluster", strings.Join(members, ","), "--initial-cluster-state", "new",
		}})
		if err != nil {
			return nil, err
		}
		e.servers = append(e.servers, &server{child: s, id: clients, address: clients})
	}
	return e, e.connect(ctx, c, startOptions{path: p.others})
}

// connect starts the driver of a cluster, and waits until the cluster is ready.
func (c *cluster) connect(ctx context.Context, all *children, o startOptions) (err error) {
	count := 0
	c.newDriver = func() (*driver, error) {
		count++
		return startDriver(all, fmt.Sprintf("%s-applications%d", c.name, count), o)
	}
	if c.driver, err = c.newDriver(); err != nil {
		return err
	}
	return c.waitReady(ctx)
}
