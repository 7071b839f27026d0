package httpapi

import (
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"testing"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/tests/helpers/openapi"
)

func readOpenAPI(t *testing.T) *openapi.Document {
	t.Helper()
	d, err := openapi.Read("../..")
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func sameNames(t *testing.T, what string, documented, code []string) {
	t.Helper()
	documented, code = slices.Sorted(slices.Values(documented)), slices.Sorted(slices.Values(code))
	if !slices.Equal(documented, code) {
		t.Errorf("%s:\n%q in docs/openapi.yaml\n%q in the code", what, documented, code)
	}
}

func TestOpenAPIHasEveryRoute(t *testing.T) {
	var documented []string
	for path, operations := range readOpenAPI(t).Paths {
		for method := range operations {
			documented = append(documented, strings.ToUpper(method)+" "+path)
		}
	}
	served := []string{"GET /locks/{key}"}
	for path, methods := range New(config(&fake{})).fixed {
		for method := range methods {
			if route := method + " " + path; !strings.HasPrefix(route, "GET /locks/") {
				served = append(served, route)
			}
		}
	}
	sameNames(t, "routes", documented, served)
}

func TestOpenAPIHasEveryRequestField(t *testing.T) {
	d := readOpenAPI(t)
	for _, c := range []struct {
		verb     string
		body     body
		required []string
	}{
		{"acquire", &acquireBody{}, []string{"key", "ttl"}},
		{"renew", &holdBody{}, []string{"key"}},
		{"release", &holdBody{}, []string{"key"}},
	} {
		_, schema := d.Content(d.Paths["/locks/"+c.verb]["post"].RequestBody)
		sameNames(t, "fields of "+c.verb, schema.Fields(), fieldsOf(c.body))
		sameNames(t, "required fields of "+c.verb, schema.Required, c.required)
	}
}

// The handler accepts each documented parameter, and lists no others when it refuses an unknown one.
func TestOpenAPIHasEveryParameter(t *testing.T) {
	d := readOpenAPI(t)
	for _, path := range []string{"/locks", "/locks/{key}", "/events"} {
		var documented []string
		for _, p := range d.Query(d.Paths[path]["get"]) {
			documented = append(documented, p.Name)
			f, target := &fake{}, path+"?"+url.Values{p.Name: {p.Example}}.Encode()
			if w := ask(config(f), http.MethodGet, target, "", nil); f.asked == nil {
				t.Errorf("GET %s is refused: %s", target, w.Body)
			}
		}
		refusal := told(t, ask(config(&fake{}), http.MethodGet, path+"?unknown=1", "", nil))
		_, known, _ := strings.Cut(refusal.Message, "the parameters are: ")
		sameNames(t, "parameters of "+path, documented, strings.Split(known, ", "))
	}
}

func TestOpenAPIHasEveryAnswerField(t *testing.T) {
	answers := map[string]any{
		"/locks/acquire": lockBody{}, "/locks/renew": lockBody{}, "/locks/release": lockBody{},
		"/locks/{key}": getBody{}, "/locks": listBody{}, "/events": change{}, "/cluster/info": clusterInfo{},
		"/healthz": healthBody{}, "/readyz": healthBody{}, "/startupz": healthBody{}, "/metrics": "",
	}
	d := readOpenAPI(t)
	for path, operations := range d.Paths {
		for _, operation := range operations {
			for status, response := range operation.Responses {
				body, ok := answers[path]
				if !ok {
					t.Fatalf("add the answer of %s to this test", path)
				}
				if _, probe := body.(healthBody); status != "200" && !probe {
					body = errorBody{}
				}
				_, schema := d.Content(response)
				sameShape(t, d, path+" "+status, schema, reflect.TypeOf(body))
			}
		}
	}
}

var jsonTypes = map[reflect.Kind]string{
	reflect.String: "string", reflect.Bool: "boolean", reflect.Slice: "array", reflect.Map: "object", reflect.Struct: "object",
	reflect.Int: "integer", reflect.Int32: "integer", reflect.Uint32: "integer", reflect.Uint64: "integer",
}

// sameShape compares a schema with what encoding/json makes of a type.
func sameShape(t *testing.T, d *openapi.Document, where string, schema openapi.Schema, of reflect.Type) {
	t.Helper()
	if of.Kind() == reflect.Pointer {
		of = of.Elem()
	}
	if schema = d.Resolve(schema); schema.Type != jsonTypes[of.Kind()] {
		t.Errorf("%s: type %q in docs/openapi.yaml, and %v in the code", where, schema.Type, of)
		return
	}
	switch of.Kind() {
	case reflect.Slice:
		sameShape(t, d, where+"[]", *schema.Items, of.Elem())
	case reflect.Struct:
		var all, required []string
		for _, f := range reflect.VisibleFields(of) {
			if f.Anonymous {
				continue
			}
			name, option, _ := strings.Cut(f.Tag.Get("json"), ",")
			if all = append(all, name); option == "" {
				required = append(required, name)
			}
			sameShape(t, d, where+"."+name, schema.Properties[name], f.Type)
		}
		sameNames(t, "fields of "+where, schema.Fields(), all)
		sameNames(t, "required fields of "+where, schema.Required, required)
	}
}

func TestOpenAPIHasEveryEnumValue(t *testing.T) {
	d := readOpenAPI(t)
	enum := func(schema, field string) []string {
		return d.Resolve(d.Components.Schemas[schema]).Properties[field].Enum
	}

	events := []string{"current", "missed"}
	for what := range api.Change_What_name {
		if what != 0 {
			events = append(events, changeOf(&api.Change{What: api.Change_What(what)}).What)
		}
	}
	sameNames(t, "events", enum("Event", "what"), events)

	var processes []string
	for process := range api.Process_name {
		if process != 0 {
			l := &api.LockInfo{HeldBy: []*api.Holder{{Process: api.Process(process)}}}
			processes = append(processes, New(config(&fake{})).readLock(l).Holders[0].Process)
		}
	}
	sameNames(t, "states of a process", enum("HolderDetails", "process"), processes)

	states := map[string]bool{"leader": true}
	for role := range api.Node_Role_name {
		states[roleName(api.Node_Role(role))] = true
	}
	sameNames(t, "states of a node", enum("Node", "state"), slices.Collect(maps.Keys(states)))
}
