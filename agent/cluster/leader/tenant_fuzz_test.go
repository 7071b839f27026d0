package leader

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/tests/helpers/liar"
)

// FuzzTenantLink sends a tenant's frames through the leader into the state machine. The locks and
// sessions of others must not change, the tenant must not learn their names, and the invariants must hold.
func FuzzTenantLink(f *testing.F) {
	for seed := range 30 {
		f.Add(uint64(seed), []byte(nil))
	}
	f.Fuzz(func(t *testing.T, seed uint64, raw []byte) {
		withTenants(t, func(t *testing.T, v *voter) {
			bank, host := v.connect(tenant("bank"), "a"), v.host("h")
			b, h := bank.open(idOf("b")), host.open(idOf("h"))
			bank.ok(b.acquire("bank/x"))
			host.ok(h.acquire("bank/x"))
			host.ok(host.plain("bank/hidden"))
			bank.ok(bank.plain("bank/y"))
			others := func() string {
				view := v.node.StaleView()
				locks, _ := view.List(fsm.Filter{Prefix: "bank/"})
				b, _ := view.Session(b.id)
				h, _ := view.Session(h.id)
				return fmt.Sprint(locks, b, h, view.Queue("bank/x", 9), v.memory("bank"), view.Voters(), view.Version())
			}
			before := others()

			var shop *sidecar
			var frames *liar.Liar
			for round := 0; round < 10; round++ {
				if shop == nil || shop.isClosed() {
					shop = v.connect(tenant("shop"), fmt.Sprint("a", round))
					own := shop.open(idOf(shop.name()))
					frames = liar.New(seed+uint64(round), liar.Known{
						Agent: shop.agent(), Locks: []string{"shop/x", "shop/y", "both/x", "bank/x", "bank/y"}, Owners: []string{"o"}, TTLMax: command.TTLNanosMax,
						Own:     liar.Session{ID: own.id, Attachment: own.attachment},
						Foreign: []liar.Session{{ID: b.id, Attachment: b.attachment}, {ID: h.id, Attachment: h.attachment}},
					})
				}
				batch := &linkpb.UpBatch{}
				if round != 5 || proto.Unmarshal(raw, batch) != nil {
					batch.Frames = nil
				}
				for range 30 {
					batch.Frames = append(batch.Frames, frames.Next())
				}
				for _, f := range batch.Frames {
					if link.CheckUp(f) == nil {
						shop.up <- []*link.Up{f}
					}
				}
				time.Sleep(100 * time.Millisecond)
				for _, f := range shop.frames(func(*link.Down) bool { return true }) {
					refused := f.GetProposed().GetResult().GetCode() == command.Code_CODE_DENIED || f.GetQuery().GetRefusal() != 0
					if text := f.String(); !refused && strings.Contains(text, `"bank/`) && !strings.Contains(string(raw), "bank/") {
						t.Fatalf("the tenant got %s", text)
					}
				}
			}
			if after := others(); after != before {
				t.Errorf("before: %s\nafter:  %s", before, after)
			}
		})
	})
}
