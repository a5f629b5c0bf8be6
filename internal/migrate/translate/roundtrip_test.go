package translate_test

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"
	docker "github.com/moby/moby/api/types/swarm"
	"pgregory.net/rapid"

	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/internal/migrate/credentials"
	"github.com/gitswarm/gitswarm/internal/migrate/translate"
	"github.com/gitswarm/gitswarm/internal/util/envfile"
	"github.com/gitswarm/gitswarm/swarm"
)

// fragments are the building blocks of random strings. Most have a special meaning in YAML, Compose
// or a shell.
var fragments = []string{
	"yes", "no", "on", "~", "null", "true", "1e3", "0777", "0o7", "0x1F", "12:30", "1_000", ".inf", "2001-01-01", "<<", "=", "a", "b c", " ", "  ", "\t",
	"$", "$$", "${HOME}", "$HOME", "$(date)", "${", "}", "{", "[", "]", ",", ":", ": ", " #", "#", "- ", "-", "?", "!", "&", "*", "|", ">", "%", "@", "`", "'", `"`, `\`, `\n`,
	"\n", "\n\n", "\r\n", "\r", "é", "日本", "😀", "\u0085", "\u2028", "\u00a0", "\ufeff", "\x01", "\x7f", "---", "...",
}

func drawString(t *rapid.T, label string) string {
	return strings.Join(rapid.SliceOfN(rapid.SampledFrom(fragments), 0, 6).Draw(t, label), "")
}

func drawStringMap(t *rapid.T, label string) map[string]string {
	m := map[string]string{}
	for i := range rapid.IntRange(0, 4).Draw(t, label) {
		m[fmt.Sprintf("%s%d", label, i)] = drawString(t, label)
	}
	return m
}

// drawService returns a service whose string fields are random.
func drawService(t *rapid.T, name string) docker.Service {
	spec := docker.ContainerSpec{Image: "app:1", Labels: drawStringMap(t, "label")}
	for name, value := range drawStringMap(t, "VARIABLE") {
		spec.Env = append(spec.Env, name+"="+value)
	}
	for name, value := range drawStringMap(t, "PASSWORD") {
		spec.Env = append(spec.Env, name+"="+value)
	}
	for range rapid.IntRange(0, 3).Draw(t, "words") {
		spec.Args = append(spec.Args, drawString(t, "word"))
	}
	if line := drawString(t, "check"); strings.TrimSpace(line) != "" {
		spec.Healthcheck = &container.HealthConfig{Test: []string{"CMD-SHELL", line}}
	}
	service := docker.Service{Spec: docker.ServiceSpec{TaskTemplate: docker.TaskSpec{ContainerSpec: &spec}}}
	service.Spec.Name, service.Spec.Labels = "shop_"+name, drawStringMap(t, "deploy")
	service.Spec.Labels["com.docker.stack.namespace"] = "shop"
	return service
}

// TestStringsRoundTrip translates random services and checks that loading the result, the same way
// a commit is loaded, yields the original strings.
func TestStringsRoundTrip(t *testing.T) {
	if checks := flag.Lookup("rapid.checks"); checks.Value.String() == checks.DefValue {
		_ = checks.Value.Set("15") // each check starts a subprocess to load the file
	}
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "shop"), 0o755); err != nil {
		t.Fatal(err)
	}
	rapid.Check(t, func(t *rapid.T) {
		var from translate.Swarm
		for i := range rapid.IntRange(1, 20).Draw(t, "services") {
			from.Services = append(from.Services, drawService(t, fmt.Sprintf("s%d", i)))
		}
		written, err := translate.FromSwarm(from)
		if err == nil {
			err = credentials.Remove(&written)
		}
		if err != nil {
			t.Fatal(err)
		}
		var file translate.File
		for _, file = range written.Files { // the Compose file is last
			if err := os.WriteFile(filepath.Join(dir, file.Path), file.Data, 0o644); err != nil {
				t.Fatal(err)
			}
			if file.Path == "shop/.env" {
				if _, err := envfile.Parse(file.Path, file.Data); err != nil {
					t.Fatalf("`var import` would fail: %v\n%s", err, file.Data)
				}
			}
		}
		loaded, err := compose.Load(t.Context(), compose.Limits{}, compose.FromDir(dir), compose.Project{Dir: "shop", Files: []string{file.Path}})
		if err != nil {
			t.Fatalf("%v\n%s", err, file.Data)
		}
		for i, service := range loaded.Stack.Services {
			checkRoundTrip(t, from.Services[slices.IndexFunc(from.Services, func(s docker.Service) bool { return s.Spec.Name == "shop_"+service.Name })], service, loaded.Stack.Services[i].Name, file.Data)
		}
	})
}

func checkRoundTrip(t *rapid.T, from docker.Service, to swarm.Service, name string, text []byte) {
	spec := from.Spec.TaskTemplate.ContainerSpec
	env := map[string]string{}
	for _, variable := range spec.Env {
		name, value, _ := strings.Cut(variable, "=")
		env[name] = value
	}
	labels := maps.Clone(from.Spec.Labels)
	delete(labels, "com.docker.stack.namespace")
	var check []string
	if spec.Healthcheck != nil {
		check = spec.Healthcheck.Test[1:]
	}
	var checks []string
	if to.Task.Health != nil {
		checks = to.Task.Health.Test
	}
	for field, pair := range map[string][2]any{
		"environment": {env, to.Task.Env}, "labels": {spec.Labels, to.Task.Labels}, "deploy.labels": {labels, to.Labels},
		"command": {spec.Args, to.Task.Command}, "healthcheck": {check, checks},
	} {
		if reflect.ValueOf(pair[0]).Len()+reflect.ValueOf(pair[1]).Len() > 0 && !reflect.DeepEqual(pair[0], pair[1]) {
			t.Fatalf("%s of %s: want\n%q\ngot\n%q\n%s", field, name, pair[0], pair[1], text)
		}
	}
}
