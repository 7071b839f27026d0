package demo

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

const (
	gossipPort = 7946
	peerPort   = 7950
	httpPort   = 7951
	// reservePort acts as a lock on a loopback network: a running demo listens on it at address .254,
	// so no other demo picks that network.
	reservePort = 7945

	// agentsMax is the maximum number of agents. An address's last byte is 1 to 100 for agents, and 101
	// to 200 for their relay addresses.
	agentsMax = 100
	// networksTried is how many networks are tried to find a free one.
	networksTried = 50
	// socketPathMax is the longest path that fits into the kernel's sockaddr_un.
	socketPathMax = 107
)

// plan is the layout of a cluster. It is stored in the cluster's directory, so that a
// later demo can start the same cluster again.
type plan struct {
	// Network is the first three bytes of every agent's address: "127.7.3".
	Network    string `json:"network"`
	Voters     int    `json:"voters"`
	Forwarders int    `json:"forwarders"`
	// Relayed is true if the agents reach each other only through a relay, which can partition them. It
	// cannot be turned on for an existing cluster.
	Relayed bool `json:"relayed,omitempty"`
}

// The files in the cluster's directory.
const (
	planFile = "demo.json"
	keyFile  = "cluster.key"
)

// member is one agent of a plan.
type member struct {
	name, role, host string
	// known is the advertised address: the agent's relay address, or host without a relay.
	known string
}

// members returns the agents of the plan. n1, n2 and so on may vote; f1, f2 and so on
// never do.
func (p plan) members() []member {
	var all []member
	for i := range p.Voters + p.Forwarders {
		m := member{name: "n" + strconv.Itoa(i+1), role: "auto", host: fmt.Sprintf("%s.%d", p.Network, i+1)}
		if i >= p.Voters {
			m.name, m.role = "f"+strconv.Itoa(i-p.Voters+1), "forwarder"
		}
		m.known = m.host
		if p.Relayed {
			m.known = fmt.Sprintf("%s.%d", p.Network, agentsMax+i+1)
		}
		all = append(all, m)
	}
	return all
}

func at(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }

// loadOrMakePlan reads the plan of the directory, or makes one. It also reserves the
// plan's network, for as long as the returned listener is open.
func loadOrMakePlan(dir string, voters, forwarders int) (plan, net.Listener, error) {
	want := plan{Voters: voters, Forwarders: forwarders, Relayed: true}
	file := filepath.Join(dir, planFile)
	text, err := os.ReadFile(file)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return plan{}, nil, err
	default:
		return reusePlan(file, text, want)
	}
	p, reserved, err := findFreeNetwork(want)
	if err != nil {
		return plan{}, nil, err
	}
	text, err = json.Marshal(p)
	if err == nil {
		err = writeAtomically(file, append(text, '\n'))
	}
	if err != nil {
		_ = reserved.Close()
		return plan{}, nil, err
	}
	return p, reserved, nil
}

// reusePlan uses the plan of an earlier demo. The addresses cannot change, because they
// are stored in the data of the agents.
func reusePlan(file string, text []byte, want plan) (plan, net.Listener, error) {
	var p plan
	if err := json.Unmarshal(text, &p); err != nil {
		return plan{}, nil, fmt.Errorf("%s: %w; remove it together with its directory, or choose another --dir", file, err)
	}
	if p.Voters != want.Voters || p.Forwarders != want.Forwarders {
		return plan{}, nil, fmt.Errorf("%s describes a cluster with %d voters and %d forwarders, not %d and %d; use the same numbers, or choose another --dir",
			file, p.Voters, p.Forwarders, want.Voters, want.Forwarders)
	}
	reserved, err := p.probe()
	if err != nil {
		return plan{}, nil, fmt.Errorf("the addresses of the cluster in %s are in use: %w; stop the demo or the leftover agents that use them, or choose another --dir",
			filepath.Dir(file), err)
	}
	return p, reserved, nil
}

// makeKey writes the cluster's key, unless the directory has one.
func makeKey(dir, sidecar string) error {
	path := filepath.Join(dir, keyFile)
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	key, err := exec.Command(sidecar, "key", "new").Output()
	if err != nil {
		return fmt.Errorf("make the cluster's key with %s: %w; name the agent's executable with --sidecar", sidecar, err)
	}
	return writeAtomically(path, key)
}

// findFreeNetwork picks a random loopback /24 in which the cluster's ports are free.
func findFreeNetwork(p plan) (plan, net.Listener, error) {
	var last error
	for range networksTried {
		var b [2]byte
		if _, err := rand.Read(b[:]); err != nil {
			return plan{}, nil, err
		}
		// Avoid 127.0.x.x, where most other programs listen.
		p.Network = fmt.Sprintf("127.%d.%d", 1+int(b[0])%254, b[1])
		reserved, err := p.probe()
		if err == nil {
			return p, reserved, nil
		}
		last = err
	}
	return plan{}, nil, fmt.Errorf("no free loopback network in %d tries: %w; stop other demos", networksTried, last)
}

// probe checks that the agents' ports are free by binding each briefly. It returns the listener
// that reserves the network.
func (p plan) probe() (net.Listener, error) {
	reserved, err := net.Listen("tcp", net.JoinHostPort(p.Network+".254", strconv.Itoa(reservePort)))
	if err != nil {
		return nil, err
	}
	for _, m := range p.members() {
		if err := m.probe(); err != nil {
			_ = reserved.Close()
			return nil, err
		}
	}
	return reserved, nil
}

func (m member) probe() error {
	for _, host := range []string{m.host, m.known} {
		for _, port := range []int{gossipPort, peerPort, httpPort} {
			l, err := net.Listen("tcp", at(host, port))
			if err != nil {
				return err
			}
			_ = l.Close()
		}
		c, err := net.ListenPacket("udp", at(host, gossipPort))
		if err != nil {
			return err
		}
		_ = c.Close()
	}
	return nil
}

// claim reserves the directory for this demo, for as long as the returned file is open.
func claim(dir string) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(filepath.Join(dir, "demo.lock"), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		_ = f.Close()
		return nil, fmt.Errorf("another demo runs in %s: %w; stop it, or choose another --dir", dir, err)
	}
	return f, nil
}

// Agent is one entry of cluster.json.
type Agent struct {
	Name   string `json:"name"`
	PID    int    `json:"pid"`
	Socket string `json:"socket"`
	Admin  string `json:"admin"`
	HTTP   string `json:"http"`
	Gossip string `json:"gossip"`
	Peer   string `json:"peer"`
	// Command starts the agent again.
	Command []string `json:"command"`
}

// Cluster is the content of cluster.json.
type Cluster struct {
	Agents []Agent `json:"agents"`
}

// describe returns the paths, addresses and command of one agent.
func (p plan) describe(dir, sidecar string, m member, extra []string) Agent {
	a := Agent{
		Name: m.name, Socket: filepath.Join(dir, m.name+".sock"), Admin: filepath.Join(dir, m.name+".admin.sock"),
		HTTP: at(m.host, httpPort), Gossip: at(m.host, gossipPort), Peer: at(m.host, peerPort),
	}
	a.Command = []string{sidecar, "--name", m.name, "--data-dir", filepath.Join(dir, m.name+".data"),
		"--socket", a.Socket, "--admin-socket", a.Admin, "--key-file", filepath.Join(dir, keyFile), "--bind", m.host,
		"--gossip-port", strconv.Itoa(gossipPort), "--peer-port", strconv.Itoa(peerPort), "--http", a.HTTP,
		"--expect", strconv.Itoa(p.Voters), "--join-only=false", "--demo", "--role", m.role, "--log-format", "json", "--log-level", "info"}
	if p.Relayed {
		a.Command = append(a.Command, "--advertise", m.known)
	}
	for _, other := range p.members() {
		if other != m {
			a.Command = append(a.Command, "--join", at(other.known, gossipPort))
		}
	}
	a.Command = append(a.Command, extra...)
	return a
}

// fits checks that the agents' socket paths in dir are within the kernel's length limit.
func fits(dir string, agents int) error {
	longest := filepath.Join(dir, "n"+strconv.Itoa(agents)+".admin.sock")
	if len(longest) > socketPathMax {
		return fmt.Errorf("the socket path %s has %d bytes, but the kernel allows %d; choose a --dir that is shorter by %d",
			longest, len(longest), socketPathMax, len(longest)-socketPathMax)
	}
	return nil
}

// writeAtomically writes a temporary file and renames it, so readers never see a partial file. Only its
// owner can read the file.
func writeAtomically(path string, text []byte) error {
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*")
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	if closing := f.Close(); err == nil {
		err = closing
	}
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		_ = os.Remove(f.Name())
	}
	return err
}

// withoutRaftLockVariables removes the RAFTLOCK_ variables from the environment, because
// they could change an agent's settings.
func withoutRaftLockVariables(environ []string) []string {
	var kept []string
	for _, v := range environ {
		if !strings.HasPrefix(v, "RAFTLOCK_") {
			kept = append(kept, v)
		}
	}
	return kept
}
