package httpapi

import (
	"embed"
	"io/fs"
	"net/http"
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/page"
)

//go:embed page
var pageFiles embed.FS

// Minute is the agent's acquire latency during one minute.
type Minute struct {
	Start time.Time `json:"start"`
	Count uint64    `json:"count"`
	// Median and Slow are the p50 and p99 latency, in seconds.
	Median float64 `json:"median"`
	Slow   float64 `json:"slow"`
}

// addPage adds the web page. The page reads locks from the public /events and /locks, and
// everything else from /page/cluster, /page/history and /page/lock, which are not a stable API.
func (h *Handler) addPage() {
	directory, err := fs.Sub(pageFiles, "page")
	if err != nil {
		panic(err) // the directory is part of the program
	}
	p := page.New(directory)
	h.fixed["/"] = route{http.MethodGet: func(w http.ResponseWriter, r *http.Request) { p.Serve(w, r, "index.html") }}
	for _, name := range p.Names() {
		h.fixed["/page/"+name] = route{http.MethodGet: func(w http.ResponseWriter, r *http.Request) { p.Serve(w, r, name) }}
	}
	h.fixed["/page/cluster"] = route{http.MethodGet: h.pageCluster}
	h.fixed["/page/history"] = route{http.MethodGet: h.pageHistory}
	h.fixed["/page/lock"] = route{http.MethodGet: h.pageLock}
}

// pageLock answers with a lock and its people, or with nothing if it is free. The name is in the query,
// because a browser removes "." and ".." from a path, even if they are escaped.
func (h *Handler) pageLock(w http.ResponseWriter, r *http.Request) {
	switch a, err := h.c.API.Get(r.Context(), &api.GetRequest{Lock: r.URL.Query().Get("key"), People: true}); {
	case err != nil:
		refuse(w, err)
	case a.GetLock().GetHeld():
		answer(w, http.StatusOK, map[string]readLock{"lock": h.readLock(a.Lock)})
	default:
		answer(w, http.StatusOK, struct{}{})
	}
}

// pageData is the answer of /page/cluster.
type pageData struct {
	Agent  string `json:"agent"`
	Leader string `json:"leader"`
	Health Health `json:"health"`
	// Headline and Detail describe the health in words.
	Headline string     `json:"headline"`
	Detail   string     `json:"detail"`
	Nodes    []pageNode `json:"nodes"`
	Latency  []Minute   `json:"latency"`
}

type pageNode struct {
	Name    string `json:"name"`
	Role    string `json:"role"`
	Alive   bool   `json:"alive"`
	Zone    string `json:"zone"`
	Machine string `json:"machine,omitempty"`
}

func (h *Handler) pageCluster(w http.ResponseWriter, r *http.Request) {
	st, err := h.c.API.Status(r.Context(), &api.StatusRequest{})
	if err != nil {
		refuse(w, err)
		return
	}
	out := pageData{Agent: st.Agent, Leader: st.LeaderName, Nodes: []pageNode{}, Latency: h.c.Latency()}
	if !st.HasQuorum {
		out.Leader = "" // the agent may still name a leader that is gone
	}
	out.Health, out.Headline, out.Detail = assess(st)
	if out.Health == Good && len(st.Warnings) > 0 { // otherwise the detail points to the status already
		out.Detail += " raftlock status has warnings."
	}
	for _, n := range st.Nodes {
		out.Nodes = append(out.Nodes, pageNode{Name: n.Name, Role: roleName(n.Role), Alive: n.Alive, Zone: n.Zone, Machine: n.Machine})
	}
	answer(w, http.StatusOK, out)
}
