package api

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/danielgtaylor/huma/v2"

	"github.com/gitswarm/gitswarm/internal/testutil/released"
)

// TestReleasedRoutesStay checks that existing API clients keep working with later releases.
// api/http.txt lists each route with its JSON request and response fields.
func TestReleasedRoutesStay(t *testing.T) {
	server, _ := newSmall(t, nil)
	routes := surface{schemas: server.document.Components.Schemas}
	served := func(pattern string) bool {
		method, path, _ := strings.Cut(pattern, " ")
		_, matched := server.mux.Handler(httptest.NewRequest(method, path, nil))
		return matched == pattern
	}
	for _, pattern := range []string{"GET /openapi.json", "GET /openapi.yaml"} {
		if served(pattern) {
			routes.lines = append(routes.lines, pattern)
		}
	}
	for pattern := range server.operations {
		if !served(pattern) {
			t.Errorf("%s is in the OpenAPI document, but has no handler", pattern)
		}
		method, path, _ := strings.Cut(pattern, " ")
		item := server.document.Paths[path]
		routes.add(pattern, map[string]*huma.Operation{
			http.MethodGet: item.Get, http.MethodPost: item.Post, http.MethodDelete: item.Delete, http.MethodPut: item.Put,
		}[method])
	}
	slices.Sort(routes.lines)

	parameter := regexp.MustCompile(`\{\w+\}`) // path parameter names are not visible to clients
	released.Check(t, "http.txt", slices.Compact(routes.lines), func(line string) string { return parameter.ReplaceAllString(line, "{}") }, *update)
}

// surface flattens operations to one line per field. Schema names are omitted because they are not
// covered by the compatibility promise.
type surface struct {
	schemas huma.Registry
	lines   []string
}

func (r *surface) add(pattern string, operation *huma.Operation) {
	r.lines = append(r.lines, pattern)
	for _, p := range operation.Parameters {
		if p.In != "path" {
			r.field(pattern+" takes", map[string]string{"query": "?"}[p.In]+p.Name, p.Schema, p.Required, nil)
		}
	}
	if operation.RequestBody != nil {
		for _, content := range operation.RequestBody.Content {
			r.field(pattern+" takes", "", content.Schema, operation.RequestBody.Required, nil)
		}
	}
	for status, response := range operation.Responses {
		prefix := pattern + " gives"
		if status == "default" || status >= "400" {
			prefix = "every error gives"
		}
		for _, content := range response.Content {
			r.field(prefix, "", content.Schema, false, nil)
		}
	}
}

// field adds one line for a scalar field, or recurses into a composite field. The list of enclosing
// schemas (ancestors) prevents endless recursion on recursive types.
func (r *surface) field(prefix, name string, schema *huma.Schema, required bool, ancestors []string) {
	if schema != nil && schema.Ref != "" {
		if slices.Contains(ancestors, schema.Ref) {
			return
		}
		ancestors = append(slices.Clone(ancestors), schema.Ref)
		schema = r.schemas.SchemaFromRef(schema.Ref)
	}
	if schema == nil {
		return
	}
	switch values, _ := schema.AdditionalProperties.(*huma.Schema); {
	case schema.Items != nil:
		r.field(prefix, name+"[]", schema.Items, required, ancestors)
	case values != nil:
		r.field(prefix, name+"{}", values, required, ancestors)
	case len(schema.Properties) > 0:
		isRequest := strings.HasSuffix(prefix, " takes")
		for _, key := range slices.Sorted(maps.Keys(schema.Properties)) {
			r.field(prefix, strings.TrimPrefix(name+"."+key, "."), schema.Properties[key], isRequest && slices.Contains(schema.Required, key), ancestors)
		}
	default:
		line := fmt.Sprintf("%s %s %s", prefix, cmp.Or(name, "a body:"), cmp.Or(schema.Type, "any"))
		if required {
			line += released.Required
		}
		r.lines = append(r.lines, line)
	}
	for _, value := range schema.Enum {
		r.lines = append(r.lines, fmt.Sprintf("%s %s = %v", prefix, name, value))
	}
}
