package main

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/policy"
)

// TestTheManualHasTheConfiguration checks docs/reference/configuration.md. Its table of keys must
// match fileConfig and the usage text of the daemon's flags. The page must also list every rule
// that `allow:` can waive. Run with -update to regenerate the table.
func TestTheManualHasTheConfiguration(t *testing.T) {
	name := filepath.Join("..", "..", "docs", "reference", "configuration.md")
	data, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	for _, rule := range policy.Builtin() {
		if !strings.Contains(string(data), "| `"+rule.Name+"` |") {
			t.Errorf("%s does not list rule %s", name, rule.Name)
		}
	}
	if config, err := readConfig(writeFile(t, configurationExample(t)), true); err != nil || len(config.Allow) != 1 {
		t.Errorf("readConfig(example) = %+v, %v; want one allow entry", config, err)
	}
	const mark = "## Every key\n"
	before, _, found := strings.Cut(string(data), mark)
	if !found {
		t.Fatalf("%s has no line %q", name, mark)
	}
	checkGenerated(t, name, before+mark+configurationTable(t))
}

// TestTheManualOfPackagesHasTheConfiguration checks packaging/daemon.yaml, the sample
// configuration that the packages install. The file must list every configuration key, and must be
// valid when the keys are uncommented. Run with -update to regenerate it.
func TestTheManualOfPackagesHasTheConfiguration(t *testing.T) {
	text := commentedConfiguration(t)
	if config, err := readConfig(writeFile(t, text), true); err != nil || !reflect.ValueOf(config).IsZero() {
		t.Errorf("readConfig = %+v, %v; want the zero value", config, err)
	}
	active := regexp.MustCompile(`(?m)^#(\S)`).ReplaceAllString(text, "$1")
	config, err := readConfig(writeFile(t, active), true)
	if err != nil || config.DataDir == "" || len(config.Allow) != 1 {
		t.Errorf("readConfig(uncommented) = %+v, %v\n%s", config, err, active)
	}
	checkGenerated(t, filepath.Join("..", "..", "packaging", "daemon.yaml"), text)
}

func writeFile(t *testing.T, text string) (name string) {
	name = filepath.Join(t.TempDir(), "daemon.yaml")
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

// checkGenerated fails if the named file does not contain want. With -update it rewrites the file
// instead.
func checkGenerated(t *testing.T, name, want string) {
	t.Helper()
	got, _ := os.ReadFile(name) // an unreadable file counts as out of date
	switch {
	case bytes.Equal(got, []byte(want)):
	case !*update:
		t.Errorf("%s is out of date; run go test ./cmd/gitswarm -run TestTheManual -update", name)
	default:
		if err := os.WriteFile(name, []byte(want), 0o644); err != nil {
			t.Error(err)
		}
	}
}

// A configurationKey is a key of fileConfig and the flag that documents it.
type configurationKey struct {
	name, flag, usage, value string // value is the default, if any
	kind                     reflect.Kind
}

// configurationKeys returns every key except allow, which has no flag.
func configurationKeys(t *testing.T) (keys []configurationKey) {
	flags := daemonCommand(&cli.App{Stdout: io.Discard, Stderr: io.Discard}).Flags()
	for field := range reflect.TypeFor[fileConfig]().Fields() {
		name := field.Tag.Get("yaml")
		if name == "" || name == "allow" {
			continue
		}
		f := flags.Lookup(strings.ReplaceAll(name, "_", "-"))
		if f == nil {
			f = flags.Lookup(strings.TrimSuffix(name, "s"))
		}
		if f == nil {
			t.Errorf("key %s has no matching flag", name)
			continue
		}
		keys = append(keys, configurationKey{name: name, flag: f.Name, usage: f.Usage, value: strings.TrimSuffix(f.DefValue, "[]"), kind: field.Type.Kind()})
	}
	return keys
}

func configurationTable(t *testing.T) string {
	var b strings.Builder
	b.WriteString("\n| key | type | flag | description |\n|---|---|---|---|\n")
	for _, key := range configurationKeys(t) {
		kind := map[reflect.Kind]string{reflect.Slice: "list of strings", reflect.Map: "map of strings"}[key.kind]
		usage := key.usage
		if key.value != "" {
			usage += " (default `" + key.value + "`)"
		}
		fmt.Fprintf(&b, "| `%s` | %s | `--%s` | %s |\n", key.name, cmp.Or(kind, "text"), key.flag, cell(usage))
	}
	b.WriteString("| `allow` | list | | [exceptions to the built-in policy rules](#allow) |\n")
	return b.String()
}

// configurationExample returns the first YAML block of docs/reference/configuration.md.
func configurationExample(t *testing.T) string {
	data, err := os.ReadFile(filepath.Join("..", "..", "docs", "reference", "configuration.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, example, _ := strings.Cut(string(data), "```yaml\n")
	example, _, _ = strings.Cut(example, "```")
	return example
}

// commentedConfiguration returns a configuration file with every key commented out below its
// description.
func commentedConfiguration(t *testing.T) string {
	example := configurationExample(t)
	var b strings.Builder
	b.WriteString("# Configuration of the gitswarm daemon. All settings are optional. To change one, uncomment it and\n" +
		"# run: systemctl restart gitswarm (containers keep running).\n")
	for _, key := range configurationKeys(t) {
		value := key.value
		switch key.kind {
		case reflect.Slice:
			value = "[]"
		case reflect.Map: // the flag syntax differs from YAML, so use the example from the docs
			value = regexp.MustCompile(`(?m)^` + key.name + `: ({.*?})`).FindStringSubmatch(example)[1]
		}
		line := strings.TrimSpace(key.name + ": " + value)
		fmt.Fprintf(&b, "\n# %s\n#%s\n", key.usage, line)
	}
	_, allow, _ := strings.Cut(example, "\nallow:\n")
	b.WriteString("\n# exceptions to the built-in policy rules; gitswarm status prints the entry to add\n#allow:\n")
	for line := range strings.Lines(allow) {
		b.WriteString("#" + strings.TrimPrefix(line, "  ")) // YAML allows list items at the indentation of their key
	}
	return b.String()
}
