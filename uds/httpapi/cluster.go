package httpapi

import (
	"net/http"
	"slices"
	"strings"

	"github.com/raftlock/raftlock/api/health"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/api/reasons"
	"github.com/raftlock/raftlock/internal/finding"
)

// healthBody is the answer of the probes.
type healthBody struct {
	Status string `json:"status"`
	Reason string `json:"reason,omitempty"`
	// Behind is how many log entries this voter lacks while it catches up.
	Behind uint64 `json:"behind,omitempty"`
	// Detail says what a starting agent waits for, or names the broken path of a member on a detour.
	Detail string `json:"detail,omitempty"`
}

func (h *Handler) alive(w http.ResponseWriter, _ *http.Request) {
	answer(w, http.StatusOK, healthBody{Status: "alive"})
}

func (h *Handler) ready(w http.ResponseWriter, _ *http.Request) {
	st := h.c.OwnStatus()
	var body healthBody
	switch v := health.Of(st); {
	case v.Ready():
		answer(w, http.StatusOK, healthBody{Status: "ready"})
		return
	case v.Has(health.NoCluster, health.NoQuorum, health.NoLeader):
		body = healthBody{Status: "not ready", Reason: reasons.Name(st.Reach)}
	case v.Has(health.CatchingUp) && !finding.Detour.In(st.Findings):
		body = healthBody{Status: "catching up", Behind: st.Behind}
	case v.Has(health.Draining):
		body = healthBody{Status: "draining"}
	case finding.Detour.In(st.Findings): // its Raft server has no leader
		body = healthBody{Status: "not ready", Reason: reasons.Name(api.Reason_REASON_NO_LEADER), Detail: st.Starting}
	default:
		body = healthBody{Status: "starting", Detail: st.Starting}
	}
	answer(w, http.StatusServiceUnavailable, body)
}

func (h *Handler) started(w http.ResponseWriter, r *http.Request) {
	if !h.c.Started() {
		h.ready(w, r) // says why
		return
	}
	answer(w, http.StatusOK, healthBody{Status: "started"})
}

func (h *Handler) info(w http.ResponseWriter, r *http.Request) {
	st, err := h.c.API.Status(r.Context(), &api.StatusRequest{})
	if err != nil {
		refuse(w, err)
		return
	}
	info := infoOf(st)
	if h.c.TCP { // every user of the host can connect, also one from whom the policy hides locks and their holders
		info.Findings = slices.DeleteFunc(info.Findings, func(f findingInfo) bool { return f.Values["lock"] != "" || f.Values["user"] != "" })
	}
	answer(w, http.StatusOK, info)
}

// clusterInfo is the answer of /cluster/info. Its field names are fixed (design section
// 11).
type clusterInfo struct {
	ClusterID  string        `json:"cluster_id"`
	LeaderID   string        `json:"leader_id"`
	Leader     string        `json:"leader"`
	Term       uint64        `json:"term"`
	QuorumSize uint32        `json:"quorum_size"`
	HasQuorum  bool          `json:"has_quorum"`
	Nodes      []nodeInfo    `json:"nodes"`
	Findings   []findingInfo `json:"findings,omitempty"`
}

type findingInfo struct {
	Code     string            `json:"code"`
	Severity string            `json:"severity"`
	Text     string            `json:"text"`
	Cure     string            `json:"cure,omitempty"`
	Manual   string            `json:"manual"`
	Values   map[string]string `json:"values,omitempty"`
}

type nodeInfo struct {
	ID      string `json:"id"`
	Name    string `json:"name"`
	Address string `json:"address"`
	// State is leader, voter, standby, forwarder, tenant, fresh (belongs to no cluster yet), or
	// unknown while there is no leader.
	State string `json:"state"`
	Alive bool   `json:"alive"`
}

func infoOf(st *api.StatusResponse) clusterInfo {
	out := clusterInfo{
		ClusterID: st.ClusterId, LeaderID: st.LeaderId, Leader: st.LeaderName, Term: st.Term,
		QuorumSize: st.QuorumSize, HasQuorum: st.HasQuorum, Nodes: []nodeInfo{},
	}
	for _, n := range st.Nodes {
		state := roleName(n.Role)
		if n.Leader {
			state = "leader"
		}
		out.Nodes = append(out.Nodes, nodeInfo{ID: n.ServerId, Name: n.Name, Address: n.Address, State: state, Alive: n.Alive})
	}
	for _, f := range st.Findings {
		out.Findings = append(out.Findings, findingInfo{
			Code: f.Code, Severity: strings.TrimPrefix(f.Severity.String(), "SEVERITY_"), Text: f.Text, Cure: f.Cure, Manual: f.Manual, Values: f.Values,
		})
	}
	return out
}

func roleName(r api.Node_Role) string {
	switch r {
	case api.Node_ROLE_VOTER:
		return "voter"
	case api.Node_ROLE_STANDBY:
		return "standby"
	case api.Node_ROLE_FORWARDER:
		return "forwarder"
	case api.Node_ROLE_FRESH:
		return "fresh"
	case api.Node_ROLE_TENANT:
		return "tenant"
	}
	return "unknown"
}
