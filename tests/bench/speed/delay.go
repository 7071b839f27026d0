package main

import (
	"errors"
	"fmt"
	"net"
	"os/exec"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// routeThroughTUN sends all packets between loopback addresses into the TUN device "slow". Those
// that come back out of the device are delivered as usual.
const routeThroughTUN = `
ip link set lo up
ip link set slow up mtu 9000 txqueuelen 10000
for device in all slow; do
	echo 1 > /proc/sys/net/ipv4/conf/$device/accept_local
	echo 1 > /proc/sys/net/ipv4/conf/$device/route_localnet
	echo 0 > /proc/sys/net/ipv4/conf/$device/rp_filter
done
ip rule add pref 100 lookup local
ip rule del pref 0
ip route add 127.0.0.0/8 dev slow src 127.0.0.1 table 7
ip rule add pref 10 iif lo lookup 7`

const (
	// packetsMax is how many packets can be on their way. More are dropped.
	packetsMax = 1 << 16
	// relayIdle is how long the relay sleeps at most before it checks whether to stop.
	relayIdle = 100 * time.Millisecond
	pingCount = 21
)

// delayLoopback moves the calling thread into a new network namespace, in which a round trip between
// loopback addresses takes rtt. Processes and sockets that this thread creates later are in that
// namespace. Unix sockets are not delayed. It needs no netem, which many kernels lack.
func delayLoopback(rtt time.Duration) (stop func() error, err error) {
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		return nil, fmt.Errorf("-rtt needs a network namespace, so run this as root: %w", err)
	}
	tun, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("-rtt needs /dev/net/tun: %w", err)
	}
	if err := setUpTUN(tun); err != nil {
		return nil, errors.Join(err, unix.Close(tun))
	}
	var stopped atomic.Bool
	var running sync.WaitGroup
	running.Go(func() { relay(tun, rtt/2, &stopped) })
	return func() error {
		stopped.Store(true)
		running.Wait()
		return unix.Close(tun)
	}, nil
}

func setUpTUN(tun int) error {
	device, err := unix.NewIfreq("slow")
	if err != nil {
		return err
	}
	device.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	if err := unix.IoctlIfreq(tun, unix.TUNSETIFF, device); err != nil {
		return fmt.Errorf("create a TUN device: %w", err)
	}
	if said, err := exec.Command("sh", "-ec", routeThroughTUN).CombinedOutput(); err != nil {
		return fmt.Errorf("set up routes with ip (iproute2): %w: %s", err, said)
	}
	return nil
}

// relay writes each packet of a TUN device back to it after the delay. It waits in ppoll, because
// Go's timers can be a millisecond late. A packet that cannot be written is lost, as on a network.
func relay(tun int, delay time.Duration, stopped *atomic.Bool) {
	runtime.LockOSThread() // the thread ends with this goroutine, and its timer slack with it
	_ = unix.Prctl(unix.PR_SET_TIMERSLACK, 1, 0, 0, 0)
	type packet struct {
		data []byte
		due  time.Time
	}
	var held []packet
	buffer := make([]byte, 1<<16)
	device := []unix.PollFd{{Fd: int32(tun), Events: unix.POLLIN}}
	for !stopped.Load() {
		if n, err := unix.Read(tun, buffer); err == nil {
			if len(held) < packetsMax {
				held = append(held, packet{slices.Clone(buffer[:n]), time.Now().Add(delay)})
			}
			continue
		}
		sleep := relayIdle
		if len(held) > 0 {
			sleep = time.Until(held[0].due)
		}
		if sleep <= 0 {
			_, _ = unix.Write(tun, held[0].data)
			held = held[1:]
			continue
		}
		timeout := unix.NsecToTimespec(sleep.Nanoseconds())
		_, _ = unix.Ppoll(device, &timeout, nil)
	}
}

// roundTrip measures the median round trip between loopback addresses, in the namespace of the calling thread.
func roundTrip() (time.Duration, error) {
	c, err := net.ListenPacket("udp4", "127.0.0.1:0")
	if err != nil {
		return 0, err
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(startTimeout)); err != nil {
		return 0, err
	}
	var took []time.Duration
	ping := make([]byte, 1)
	for range pingCount {
		begin := time.Now()
		if _, err := c.WriteTo(ping, c.LocalAddr()); err != nil {
			return 0, err
		}
		if _, _, err := c.ReadFrom(ping); err != nil {
			return 0, err
		}
		took = append(took, 2*time.Since(begin))
	}
	return median(took), nil
}
