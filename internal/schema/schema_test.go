package schema

import (
	"bytes"
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	spec "github.com/compose-spec/compose-go/v2/schema"
	"github.com/santhosh-tekuri/jsonschema/v6"
	"go.yaml.in/yaml/v4"
)

var update = flag.Bool("update", false, "rewrite docs/schemas")

const dir = "../../docs/schemas/"

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestTheManualHasTheCurrentSchemas(t *testing.T) {
	for name, schema := range Files() {
		want, err := json.MarshalIndent(schema, "", "  ")
		must(t, err)
		if want = append(want, '\n'); *update {
			must(t, os.WriteFile(dir+name, want, 0o644))
		}
		if got, _ := os.ReadFile(dir + name); !bytes.Equal(got, want) {
			t.Errorf("%s is stale; run go test ./internal/schema -update", name)
		}
		if bytes.Contains(want, []byte(`"description": ""`)) {
			t.Errorf("%s has a key without a description", name)
		}
	}
}

func validator(t *testing.T, name string) func(text string) error {
	compiler := jsonschema.NewCompiler()
	compose, err := jsonschema.UnmarshalJSON(strings.NewReader(spec.Schema))
	must(t, err)
	must(t, compiler.AddResource(composeSpec, compose))
	schema, err := compiler.Compile(dir + name)
	must(t, err)
	return func(text string) error {
		var value any
		if err := yaml.Unmarshal([]byte(text), &value); err != nil {
			t.Errorf("%v in\n%s", err, text)
		}
		return schema.Validate(value)
	}
}

func readAll(t *testing.T, patterns ...string) map[string]string {
	files := map[string]string{}
	for _, pattern := range patterns {
		names, _ := filepath.Glob("../../" + pattern)
		for _, name := range names {
			data, err := os.ReadFile(name)
			must(t, err)
			files[name] = string(data)
		}
	}
	return files
}

func TestExamplesAreValid(t *testing.T) {
	compose, extensions, listing := validator(t, "compose.json"), validator(t, "x-gitswarm.json"), validator(t, "gitswarm.json")
	checked := 0
	check := func(name string, err error) {
		if checked++; err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	for name, text := range readAll(t, "examples/*/compose.yaml", "examples/*/*/compose.yaml") {
		check(name, compose(text))
	}
	blocks := regexp.MustCompile("(?ms)^```yaml\n(.*?)^```")
	isListing := regexp.MustCompile(`(?m)^(environments|previews|commit_status|pull_requests|image_updates):`)
	isCompose := regexp.MustCompile(`(?m)^(services|networks):`)
	for name, page := range readAll(t, "README.md", "docs/*/*.md") {
		for _, block := range blocks.FindAllStringSubmatch(page, -1) {
			switch text := block[1]; {
			case isListing.MatchString(text):
				check(name, listing(text))
			case !strings.Contains(text, "x-gitswarm:"):
			case isCompose.MatchString(text), strings.Contains(text, "files:"):
				check(name, extensions(text))
			default: // part of a service
				check(name, extensions("services:\n web:\n  "+strings.ReplaceAll(text, "\n", "\n  ")))
			}
		}
	}
	if t.Logf("%d examples", checked); checked < 30 {
		t.Error("too few examples were found")
	}
}

// Each case has the form <right|wrong> in one place.
func TestTyposAreRejected(t *testing.T) {
	service := func(text string) string { return "services: {web: {image: a, x-gitswarm: {" + text + "}}}" }
	variable := regexp.MustCompile(`<(.*)\|(.*)>`)
	for name, cases := range map[string][]string{
		"gitswarm.json": {
			"<environments|enviroments>: {}",
			"environments: {a: {stacks: [{path: a, <env_files|env_file>: [a]}]}}",
			"environments: {a: {stacks: [{<path|name>: a}]}}",
			"environments: {a: {stacks: [{path: a, files: <[a]|a>}]}}",
			"environments: {a: {windows: {<days|day>: mon}}}",
			"networks: [{name: a, encrypt: <Yes|ture>}]",
			"commit_status: {forge: <github|gihub>}",
			"previews: {host: a, max: <5|many>}",
		},
		"compose.json": {
			"services: {web: {<image|imag>: a}}",
			"x-gitswarm: {<files|file>: [a]}",
			"networks: {a: {x-gitswarm: {isolation: <strict|strikt>}}}",
			"services: {web: {ports: [{target: 80, x-gitswarm: {proxy_protocol: <v2|v1>}}]}}",
			service("<schedule|shedule>: '@daily'"),
			service("<x-note|note>: a"),
			service("rebalance: <'${MODE}'|MODE>"),
			service("backup: {type: <postgres|postgress>}"),
			service("backup: {keep: {<daily|dayly>: 7}}"),
			service("http: {<host|hots>: a}"),
			service("http: [a, {host: b, maintenance: {<enabled|enable>: true}}]"),
		},
	} {
		validate := validator(t, name)
		for _, text := range cases {
			right, wrong := validate(variable.ReplaceAllString(text, "$1")), validate(variable.ReplaceAllString(text, "$2"))
			if right != nil || wrong == nil {
				t.Errorf("%s: right: %v; wrong: %v", text, right, wrong)
			}
		}
	}
}
