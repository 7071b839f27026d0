package sim

import (
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/lockmodel"
)

// The end of a converted hold names both of its tokens. A revocation of either explains its loss.
func TestRenewedCheckRemembersARevokedConversion(t *testing.T) {
	const former, converted, other = 1, 2, 3
	for token, want := range map[uint64]bool{former: true, converted: true, other: false} {
		c := newRenewedCheck(nil, nil)
		c.see(0, revoking{token: token, now: true})
		c.see(0, &committed{changes: []lockmodel.Change{{Became: lockmodel.Over, Hold: lockmodel.Hold{Token: converted, Former: former}}}})
		if got := c.revoked[converted]; got != want {
			t.Errorf("after the revocation of token %d, the hold counts as revoked: %t, want %t", token, got, want)
		}
	}
}
