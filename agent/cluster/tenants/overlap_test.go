package tenants

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

func TestOverlapsAreThoseOfComparingAllPairs(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for range 500 {
		text, want := "tenants:\n", false
		var earlier []string
		for tenant := range 3 {
			own := make([]string, 1+r.IntN(2))
			for i := range own {
				for range 1 + r.IntN(4) {
					own[i] += string("abc"[r.IntN(3)])
				}
				for _, q := range earlier {
					want = want || own[i] != q && (strings.HasPrefix(own[i], q) || strings.HasPrefix(q, own[i]))
				}
			}
			earlier = append(earlier, own...)
			text += fmt.Sprintf("  t%d: {locks: [%s], confirm-first-prefix: %s}\n", tenant, strings.Join(own, ", "), own[0])
		}
		if _, err := parse("f", text); (err != nil) != want {
			t.Fatalf("%sgot %v, want an overlap: %t", text, err, want)
		}
	}
}
