package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"time"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"github.com/raftlock/raftlock/bench/bare"
)

// openBoltDB opens the log store of a bare Raft node, with the options of the agents.
func openBoltDB(dir string) (bare.Store, error) {
	return raftboltdb.New(raftboltdb.Options{
		Path:        filepath.Join(dir, "raft.db"),
		BoltOptions: &bbolt.Options{Timeout: time.Second, NoFreelistSync: true, FreelistType: bbolt.FreelistMapType},
	})
}

// startBare starts nodes that run only the Raft library. The program opens their log store; if none is
// named, it is this one, with raft-boltdb. The applications are part of the leader, so some parts cannot be measured.
func startBare(ctx context.Context, c *children, net loopback, name, program string, firstHost int) (*cluster, error) {
	if program == "" {
		self, err := os.Executable()
		if err != nil {
			return nil, err
		}
		program = self
	}
	var hosts []string
	for i := range votersCount {
		hosts = append(hosts, net.host(firstHost+i))
	}
	b := &cluster{name: name, leftOut: []part{partStaleReads, partLeader, partHolder}}
	for i := range votersCount {
		id := fmt.Sprintf("node%d", i)
		cfg := bare.Config{Self: i, Hosts: hosts, Dir: filepath.Join(c.dir, name+"-"+id)}
		if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
			return nil, err
		}
		text, err := json.Marshal(cfg)
		if err != nil {
			return nil, err
		}
		d, err := startDriver(c, name+"-"+id, startOptions{path: program, env: []string{bare.Variable + "=" + string(text)}})
		if err != nil {
			return nil, err
		}
		b.servers = append(b.servers, &server{child: d.child, id: id, driver: d})
	}
	return b, b.waitReady(ctx)
}
