package dockerapi

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"go.yaml.in/yaml/v4"
)

// description is the swagger.yaml that comes with Docker's types.
type description struct {
	t        *testing.T
	document map[string]any
	compiler *jsonschema.Compiler
}

func described(t *testing.T) description {
	t.Helper()
	dir, err := exec.CommandContext(t.Context(), "go", "list", "-m", "-f", "{{.Dir}}", "github.com/moby/moby/api").Output()
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(strings.TrimSpace(string(dir)), "swagger.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	var read any
	if err := yaml.Unmarshal(text, &read); err != nil {
		t.Fatal(err)
	}
	document, err := jsonschema.UnmarshalJSON(bytes.NewReader(encode(asSchema(read))))
	if err != nil {
		t.Fatal(err)
	}
	compiler := jsonschema.NewCompiler()
	compiler.DefaultDraft(jsonschema.Draft4)
	if err := compiler.AddResource("swagger.json", document); err != nil {
		t.Fatal(err)
	}
	return description{t, document.(map[string]any), compiler}
}

// asSchema says in the words of JSON Schema what the description says by x-nullable. An
// empty list or map may be null in any case: Docker's own daemon writes it so.
func asSchema(value any) any {
	switch value := value.(type) {
	case map[any]any:
		named := map[string]any{}
		for key, each := range value {
			named[fmt.Sprint(key)] = each
		}
		return asSchema(named)
	case map[string]any:
		changed := map[string]any{}
		for key, each := range value {
			changed[key] = asSchema(each)
		}
		if kind, is := value["type"].(string); is && (value["x-nullable"] == true || kind == "array" || kind == "object") {
			changed["type"] = []any{kind, "null"}
		}
		delete(changed, "example")
		return changed
	case []any:
		changed := []any{}
		for _, each := range value {
			changed = append(changed, asSchema(each))
		}
		return changed
	}
	return value
}

// answerOf is where the description has the answer of a route: "GET /nodes/{id}".
func answerOf(pattern string) string {
	method, path, _ := strings.Cut(pattern, " ")
	return "#/paths/" + strings.ReplaceAll(path, "/", "~1") + "/" + strings.ToLower(method) + "/responses/200/schema"
}

// at is the part of the description that a pointer names, or nil.
func (d description) at(pointer string) map[string]any {
	part := d.document
	for name := range strings.SplitSeq(strings.TrimPrefix(pointer, "#/"), "/") {
		part, _ = part[strings.ReplaceAll(name, "~1", "/")].(map[string]any)
	}
	return part
}

// check holds JSON against a schema, and returns the fields that the schema does not name:
// it requires few and forbids none, so that it would pass one with a wrong name.
func (d description) check(pointer string, text []byte) (unknown []string, err error) {
	d.t.Helper()
	schema, err := d.compiler.Compile("swagger.json" + pointer)
	if err != nil {
		d.t.Fatal(err)
	}
	value, err := jsonschema.UnmarshalJSON(bytes.NewReader(text))
	if err != nil {
		return nil, err
	}
	if value == nil {
		return nil, fmt.Errorf("it is %s", text)
	}
	unknown = d.unknown(d.at(pointer), "", value)
	slices.Sort(unknown)
	return slices.Compact(unknown), schema.Validate(value)
}

// unknown names each field after the definition that lacks it: "Task.NetworksAttachments".
func (d description) unknown(schema map[string]any, name string, value any) (found []string) {
	if pointer, is := schema["$ref"].(string); is {
		return d.unknown(d.at(pointer), strings.TrimPrefix(pointer, "#/definitions/"), value)
	}
	switch value := value.(type) {
	case []any:
		items, _ := schema["items"].(map[string]any)
		for _, each := range value {
			found = append(found, d.unknown(items, name, each)...)
		}
	case map[string]any:
		fields := d.fields(schema)
		for key, each := range value {
			if field, there := fields[key].(map[string]any); there {
				found = append(found, d.unknown(field, name+"."+key, each)...)
			} else if len(fields) > 0 {
				found = append(found, name+"."+key)
			}
		}
	}
	return found
}

// fields are those of a schema and of all that it is made of. A map has none.
func (d description) fields(schema map[string]any) map[string]any {
	if pointer, is := schema["$ref"].(string); is {
		return d.fields(d.at(pointer))
	}
	fields := map[string]any{}
	own, _ := schema["properties"].(map[string]any)
	maps.Copy(fields, own)
	parts, _ := schema["allOf"].([]any)
	for _, part := range parts {
		maps.Copy(fields, d.fields(part.(map[string]any)))
	}
	return fields
}

// holds fails the test unless the JSON is as the schema says.
func (d description) holds(what, pointer string, text []byte) {
	d.t.Helper()
	unknown, err := d.check(pointer, text)
	if err != nil {
		d.t.Errorf("%s: %v", what, err)
	}
	unknown = slices.DeleteFunc(unknown, func(field string) bool { return slices.Contains(undescribed, field) })
	if len(unknown) > 0 {
		d.t.Errorf("%s has fields that Docker does not describe: %q", what, unknown)
	}
}

// undescribed are fields of tasks that Docker's types have and its description lacks. It
// gives the network of a task the fields of `GET /networks`, which Docker does not send there.
var undescribed = []string{
	"Task.GenericResources", "Task.Volumes",
	"Network.ID", "Network.Version", "Network.CreatedAt", "Network.UpdatedAt", "Network.Spec", "Network.DriverState", "Network.IPAMOptions",
}

func TestTheDescriptionRefusesWhatIsWrong(t *testing.T) {
	docker := described(t)
	for text, wrong := range map[string]bool{
		`{"Type":"node","Actor":{"ID":"a","Attributes":{"any":"b"}},"scope":"swarm","time":1}`: false,

		`{"Type":"task"}`: true, `{"scope":"cluster"}`: true, `{"time":"1"}`: true, `{"Actor":{"Attributes":{"replicas":2}}}`: true,
		`{"Scope":"swarm"}`: true, `{"Actor":{"Id":"a"}}`: true, `null`: true, `{}{}`: true,
	} {
		if unknown, err := docker.check(answerOf("GET /events"), []byte(text)); wrong != (err != nil || len(unknown) > 0) {
			t.Errorf("of the event %s it says %q, %v", text, unknown, err)
		}
	}
}
