package released

import (
	"maps"
	"slices"
	"strings"

	"github.com/raftlock/raftlock/tests/helpers/openapi"
)

// answerNames maps schemas of docs/openapi.yaml to their names in the listings.
var answerNames = map[string]string{
	"WriteAnswer":   "POST /locks/acquire, /locks/renew, /locks/release",
	"Lock":          "its lock",
	"GetAnswer":     "GET /locks/{key}",
	"ListAnswer":    "GET /locks",
	"LockDetails":   "their lock and locks",
	"Cluster":       "GET /cluster/info",
	"Node":          "its nodes",
	"Health":        "GET /healthz, GET /readyz",
	"Refusal":       "refusals",
	"Error":         "its error",
	"Holder":        "its holder",
	"HolderDetails": "each of the holders",
	"Waiter":        "each of the queue",
	"Event":         "the data of an [event](#events)",
}

// json returns the routes of the JSON API, the fields and parameters that each takes,
// and the fields of the answers.
func json(root string) ([]offer, error) {
	d, err := openapi.Read(root)
	if err != nil {
		return nil, err
	}
	var all []offer
	for _, path := range slices.Sorted(maps.Keys(d.Paths)) {
		for _, method := range slices.Sorted(maps.Keys(d.Paths[path])) {
			all = append(all, request(d, strings.ToUpper(method)+" "+path, d.Paths[path][method])...)
		}
	}
	if d.Paths["/healthz"] != nil && d.Paths["/readyz"] != nil { // the listings name them together
		all = append(all, offer{"JSON GET /healthz, GET /readyz", "exists"})
	}
	for _, name := range slices.Sorted(maps.Keys(answerNames)) {
		schema := d.Resolve(d.Components.Schemas[name])
		for _, field := range schema.Fields() {
			if !slices.Contains(schema.Required, field) {
				field += ", or absent"
			}
			all = append(all, offer{"JSON answer, " + answerNames[name], field})
		}
	}
	return all, nil
}

func request(d *openapi.Document, route string, o openapi.Operation) []offer {
	thing := "JSON " + route
	all := []offer{{thing, "exists"}}
	_, body := d.Content(o.RequestBody)
	for _, field := range body.Fields() {
		if slices.Contains(body.Required, field) {
			field += ", required"
		}
		all = append(all, offer{thing, field})
	}
	for _, p := range d.Query(o) {
		switch route {
		case "GET /locks":
			all = append(all, offer{"JSON parameters of " + route, p.Name})
		case "GET /locks/{key}":
			all = append(all, offer{thing, "?" + p.Name + "=true"})
		default:
			all = append(all, offer{thing, p.Name})
		}
	}
	return all
}
