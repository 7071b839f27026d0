// Package openapi reads docs/openapi.yaml for the tests that compare it with the code and with
// the previous release. It understands only the parts of OpenAPI that this file uses, and validates
// nothing: "make release-check STEPS=clients" runs schemathesis for that. It starts no goroutine.
package openapi

import (
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"

	"go.yaml.in/yaml/v3"
)

// A Document is the file. Paths is indexed by path, and then by method in lower case.
type Document struct {
	Paths      map[string]map[string]Operation
	Components struct {
		Parameters map[string]Parameter
		Responses  map[string]Body
		Schemas    map[string]Schema
	}
}

// An Operation is one method at one path. Responses is indexed by status.
type Operation struct {
	Parameters  []Parameter
	RequestBody Body `yaml:"requestBody"`
	Responses   map[string]Body
}

// A Parameter is in the path, the query or a header.
type Parameter struct {
	Ref               string `yaml:"$ref"`
	Name, In, Example string
}

// A Body is a request or a response. Content is indexed by media type.
type Body struct {
	Ref     string `yaml:"$ref"`
	Content map[string]struct{ Schema Schema }
}

// A Schema describes a JSON value.
type Schema struct {
	Ref            string   `yaml:"$ref"`
	AllOf          []Schema `yaml:"allOf"`
	Type           string
	Required, Enum []string
	Properties     map[string]Schema
	Items          *Schema
}

// Read reads the file. root is the module's directory.
func Read(root string) (*Document, error) {
	text, err := os.ReadFile(filepath.Join(root, "docs", "openapi.yaml"))
	if err != nil {
		return nil, err
	}
	var d Document
	if err := yaml.Unmarshal(text, &d); err != nil {
		return nil, fmt.Errorf("docs/openapi.yaml: %w", err)
	}
	return &d, nil
}

// Query returns the operation's query parameters.
func (d *Document) Query(o Operation) (all []Parameter) {
	for _, p := range o.Parameters {
		if p.Ref != "" {
			p = d.Components.Parameters[path.Base(p.Ref)]
		}
		if p.In == "query" {
			all = append(all, p)
		}
	}
	return all
}

// Content returns the media type and the schema of a body, which has at most one.
func (d *Document) Content(b Body) (mediaType string, s Schema) {
	if b.Ref != "" {
		b = d.Components.Responses[path.Base(b.Ref)]
	}
	for mediaType, content := range b.Content {
		return mediaType, d.Resolve(content.Schema)
	}
	return "", Schema{}
}

// Resolve follows a schema's reference, and merges the objects of its allOf.
func (d *Document) Resolve(s Schema) Schema {
	if s.Ref != "" {
		s = d.Components.Schemas[path.Base(s.Ref)]
	}
	if s.AllOf == nil {
		return s
	}
	merged := Schema{Type: "object", Properties: make(map[string]Schema)}
	for _, part := range s.AllOf {
		part = d.Resolve(part)
		merged.Required = append(merged.Required, part.Required...)
		maps.Copy(merged.Properties, part.Properties)
	}
	return merged
}

// Fields returns the sorted names of an object's properties.
func (s Schema) Fields() []string { return slices.Sorted(maps.Keys(s.Properties)) }
