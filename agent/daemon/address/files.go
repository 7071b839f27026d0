package address

import (
	"errors"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"github.com/raftlock/raftlock/agent/daemon/datadir"
)

// The files in the data directory by which a start tells the host's own address from a floating one. The previous
// release reads the first two, so each has one IP address and nothing else.
const (
	// addressFile has the address that an interface or subnet in --bind last stood for.
	addressFile = "address"
	// formerAddressFile has the address from before a change that no running agent saw.
	formerAddressFile = "former-address"
	// addressLostFile marks that the running agent saw the host without its address, and with another one.
	// It is empty, so that it needs no room on a full disk.
	addressLostFile = "address-lost"
)

// addressReturnTimeout is how long an agent goes back to its former address, if that returns. The new one was then
// probably a floating address, which came before the host's own at a boot. Waiting at the start instead would cost
// the locks of a host whose address has really changed.
const addressReturnTimeout = 10 * time.Minute

// storedAddress returns the zero value if the file has no address.
func (s Settings) storedAddress(file string) netip.Addr {
	text, _ := os.ReadFile(filepath.Join(s.DataDir, file))
	ip, _ := netip.ParseAddr(string(text))
	return ip
}

// formerAddress returns the address to which the agent would go back, and for how much longer, or zero values.
// The time counts from the writing of the file, so restarts and rollbacks do not extend it. A file from the future
// means that the clock was set back, and counts only if that was by little.
func (s Settings) formerAddress() (_ netip.Addr, left time.Duration) {
	info, err := os.Stat(filepath.Join(s.DataDir, formerAddressFile))
	if err != nil {
		return netip.Addr{}, 0
	}
	left = addressReturnTimeout - time.Since(info.ModTime()).Abs()
	if left <= 0 {
		return netip.Addr{}, 0
	}
	return s.storedAddress(formerAddressFile), left
}

// Remember stores the address of this start. If it changed while the agent was stopped, it also stores the
// former one. After several changes in a row, that is the oldest.
func (f *Follower) Remember(data *datadir.Dir) {
	f.data = data
	if f.follows == "" {
		return
	}
	last := f.settings.storedAddress(addressFile)
	former, _ := f.settings.formerAddress()
	returned := f.settings.storedAddress(formerAddressFile).String() == f.settings.Bind // however late
	_, err := os.Stat(f.data.File(addressLostFile))
	sawLoss := err == nil

	if last.String() != f.settings.Bind {
		if last.IsValid() && !former.IsValid() && !sawLoss {
			if !f.saveAddressFile(formerAddressFile, last.String()) {
				return
			}
			former = last
		}
		if !f.saveAddressFile(addressFile, f.settings.Bind) {
			return
		}
	}
	if returned || !former.IsValid() {
		f.removeAddressFile(formerAddressFile)
	}
	f.removeAddressFile(addressLostFile)
}

// markAddressLost tells the next start whether the agent's address has left the host. It leaves addressFile as it
// is, because a start that finds the address again must take it.
func (f *Follower) markAddressLost(lost bool) {
	if lost {
		f.saveAddressFile(addressLostFile, "")
	} else {
		f.removeAddressFile(addressLostFile)
	}
}

// saveAddressFile only logs a failure, because a full disk must not stop the agent.
func (f *Follower) saveAddressFile(file, text string) (saved bool) {
	err := f.data.Save(file, []byte(text))
	if err != nil {
		f.log.Warn("cannot store this agent's address", "error", err)
	}
	return err == nil
}

func (f *Follower) removeAddressFile(file string) {
	err := os.Remove(f.data.File(file))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		f.log.Warn("cannot forget this agent's former address", "error", err)
	}
}
