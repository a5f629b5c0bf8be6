package compose

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v4"
	"golang.org/x/tools/txtar"

	"github.com/gitswarm/gitswarm/swarm"
)

// TestMatchesDockerStackConfig compares each service loaded from testdata/docker with the output of
// `docker stack config`, which is stored in the same archive. The -update flag regenerates that
// output with the docker CLI; no Docker daemon is needed.
func TestMatchesDockerStackConfig(t *testing.T) {
	w := newWorker(t)
	names, err := filepath.Glob("testdata/docker/*.txtar")
	if err != nil || len(names) == 0 {
		t.Fatalf("no files: %v", err)
	}
	for _, name := range names {
		t.Run(strings.TrimSuffix(filepath.Base(name), ".txtar"), func(t *testing.T) {
			archive, err := txtar.ParseFile(name)
			if err != nil {
				t.Fatal(err)
			}
			dir := t.TempDir()
			project, tree, output := story(archive)
			for _, f := range archive.Files {
				if err := errors.Join(os.MkdirAll(filepath.Join(dir, path.Dir(f.Name)), 0o755), os.WriteFile(filepath.Join(dir, f.Name), f.Data, 0o644)); err != nil {
					t.Fatal(err)
				}
			}
			if *update {
				shop := filepath.Join(dir, project.Dir) // which has the .env file
				if output, err = dockerStackConfig(t, shop, filepath.Join(shop, "docker-stack.yml")); err != nil {
					t.Fatal(err)
				}
				output = bytes.ReplaceAll(output, []byte(dir), []byte("/repo"))
				archive.Files = slices.DeleteFunc(archive.Files, func(f txtar.File) bool { return f.Name == "want" })
				archive.Files = append(archive.Files, txtar.File{Name: "want", Data: output})
				if err := os.WriteFile(name, txtar.Format(archive), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			project.Files = []string{"shop/docker-stack.yml"}
			loaded, err := w.load(t.Context(), tree, project)
			if err != nil {
				t.Fatal(err)
			}
			for _, d := range diffWithDocker(t, output, "/repo/shop", loaded.Stack) {
				t.Error(d)
			}
		})
	}
}

// TestCorpusMatchesDockerStackConfig runs the same comparison on the real-world files that both
// tools accept. Every difference must be a documented one.
func TestCorpusMatchesDockerStackConfig(t *testing.T) {
	t.Parallel()
	w := newWorker(t)
	root := corpus(t)
	if _, err := exec.LookPath("docker"); err != nil {
		t.Skip("no docker client")
	}
	report, err := Validate(t.Context(), Limits{}, FromDir(root), ".")
	if err != nil {
		t.Fatal(err)
	}
	files, services, differences := 0, 0, map[string]int{}
	for _, file := range report.Files {
		if file.Result == swarm.Refused {
			continue
		}
		dir := path.Dir(file.File)
		output, err := dockerStackConfig(t, filepath.Join(root, dir), filepath.Join(root, file.File))
		if err != nil {
			continue
		}
		loaded, err := w.load(t.Context(), FromDir(root), Project{Name: "corpus", Dir: dir, Files: []string{file.File}})
		if err != nil {
			continue // its override file is missing
		}
		files, services = files+1, services+len(loaded.Stack.Services)
		source, err := os.ReadFile(filepath.Join(root, file.File))
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range diffWithDocker(t, output, filepath.Join(root, dir), loaded.Stack) {
			reason := d.documentedAs(source)
			if differences[reason]++; reason == "" {
				t.Errorf("%s: %s", file.File, d)
			}
		}
	}
	t.Logf("compared %d services in %d files; differences documented in docs/reference/compose.md: %v", services, files, differences)
	if files == 0 {
		t.Error("no files were compared")
	}
}

// A difference is a service key that docker and gitswarm interpret differently. An empty value
// means that the key is absent.
type difference struct{ service, key, docker, gitswarm string }

func (d difference) String() string {
	return fmt.Sprintf("%s: %s: docker has %q, gitswarm has %q", d.service, d.key, d.docker, d.gitswarm)
}

var defaultWithDollar = regexp.MustCompile(`:?-[^}]*\$`)

// documentedAs returns the row that documents d in the reference's table of differences, or "" if d
// is undocumented.
func (d difference) documentedAs(file []byte) string {
	var model struct {
		Services map[string]map[string]any `yaml:"services"`
	}
	_ = yaml.Unmarshal(file, &model) // docker has already parsed it
	service := model.Services[d.service]
	variable, ofEnvironment := strings.CutPrefix(d.key, "environment.")
	switch {
	case strings.HasPrefix(d.gitswarm, "tmpfs") && service["tmpfs"] != nil:
		return "tmpfs"
	case strings.HasPrefix(d.docker, "ENC["):
		return "encrypted values"
	case ofEnvironment && service["env_file"] != nil && at(service["environment"], variable) == nil:
		return "env_file"
	case defaultWithDollar.Match(file) && (strings.Contains(d.docker+d.key, "$") || d.docker == ""):
		return "${NAME:-default}"
	}
	return ""
}

// dockerStackConfig returns the output of `docker stack config` for a file, run with the variables
// that gitswarm would use.
func dockerStackConfig(t *testing.T, dir, file string) ([]byte, error) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "docker", "stack", "config", "-c", file)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + t.TempDir(), "PWD=" + dir}
	if text, err := os.ReadFile(filepath.Join(dir, ".env")); err == nil {
		vars, found := parseEnv(".env", text, either(), either())
		if found != nil {
			return nil, found
		}
		for _, name := range slices.Sorted(maps.Keys(vars)) {
			cmd.Env = append(cmd.Env, name+"="+vars[name])
		}
	}
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	output, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("docker stack config %s: %s", file, stderr.String())
	}
	return output, nil
}

// diffWithDocker compares docker's output with the loaded stack and returns the service keys that
// differ.
func diffWithDocker(t *testing.T, output []byte, dir string, stack swarm.Stack) (differences []difference) {
	t.Helper()
	var theirs struct {
		Services map[string]map[string]any `yaml:"services"`
		Volumes  map[string]map[string]any `yaml:"volumes"`
	}
	if err := yaml.Unmarshal(output, &theirs); err != nil {
		t.Fatalf("parse docker output: %v", err)
	}
	names := slices.Collect(maps.Keys(theirs.Services))
	for _, service := range stack.Services {
		names = append(names, service.Name)
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		service, ours := stack.Service(name)
		their, ok := theirs.Services[name]
		if !ours || !ok {
			differences = append(differences, difference{name, "the service", fmt.Sprint(ok), fmt.Sprint(ours)})
			continue
		}
		for _, volume := range list(their["volumes"]) {
			if at(volume, "type") == "volume" {
				resolveVolumeSource(volume.(map[string]any), theirs.Volumes[fmt.Sprint(at(volume, "source"))])
			}
		}
		want, got := flattenDocker(their, dir), flattenGitswarm(service, their)
		for _, key := range slices.Sorted(maps.Keys(want)) {
			if want[key] != got[key] && !swarm.TemplatePattern.MatchString(want[key]) { // Docker expands templates later
				differences = append(differences, difference{name, key, want[key], got[key]})
			}
			delete(got, key)
		}
		for _, key := range slices.Sorted(maps.Keys(got)) {
			differences = append(differences, difference{name, key, "", got[key]})
		}
	}
	return differences
}

// resolveVolumeSource replaces the source of a volume mount with the volume's external name, or
// with the device from its driver_opts.
func resolveVolumeSource(mount, volume map[string]any) {
	device := fmt.Sprint(at(volume, "driver_opts", "device"))
	switch kind := at(volume, "driver_opts", "type"); {
	case volume["external"] == true:
		mount["source"] = volume["name"]
	case kind == "none" || kind == "bind":
		mount["type"], mount["source"] = "bind", device
	case kind != nil:
		if strings.HasPrefix(device, "/") && !strings.HasPrefix(device, "//") {
			device = ":" + device
		}
		mount["type"], mount["source"] = "filesystem", device
	}
}

// at returns the value at a key path in decoded YAML, or nil.
func at(value any, keys ...string) any {
	for _, key := range keys {
		mapping, _ := value.(map[string]any)
		value = mapping[key]
	}
	return value
}

func list(value any) []any {
	items, _ := value.([]any)
	return items
}

// flattenDocker flattens a service from docker's output into key-value pairs.
func flattenDocker(service map[string]any, dir string) map[string]string {
	values := map[string]string{"image": fmt.Sprint(service["image"])}
	for _, key := range []string{"entrypoint", "command"} {
		if words := list(service[key]); len(words) > 0 {
			values[key] = trimLeadingNewlines(words)
		}
	}
	for _, key := range []string{"user", "working_dir", "hostname"} {
		if text := service[key]; text != nil && text != "" {
			values[key] = fmt.Sprint(text)
		}
	}
	variables, _ := service["environment"].(map[string]any)
	for name, value := range variables {
		if value != nil {
			values["environment."+name] = fmt.Sprint(value)
		}
	}
	for _, port := range list(service["ports"]) {
		published := at(port, "published")
		if published == nil {
			published = 0
		}
		protocol := at(port, "protocol")
		if protocol == nil {
			protocol = swarm.TCP
		}
		mode := at(port, "mode")
		if mode == nil {
			mode = "ingress"
		}
		values[fmt.Sprintf("ports.%v:%v/%v", published, at(port, "target"), protocol)] = fmt.Sprint(mode)
	}
	for _, volume := range list(service["volumes"]) {
		source, kind := fmt.Sprint(at(volume, "source")), fmt.Sprint(at(volume, "type"))
		switch {
		case at(volume, "source") == nil:
			source = ""
		case kind == "bind" && !path.IsAbs(source): // no ./ prefix, so docker did not resolve it
			kind, source = "repository", ""
		case kind == "bind" && (source == dir || strings.HasPrefix(source, path.Dir(dir)+"/")):
			kind, source = "repository", ""
		case kind == "bind":
			source = path.Clean(source)
		}
		values["volumes."+path.Clean(fmt.Sprint(at(volume, "target")))] = fmt.Sprintf("%s %s, read-only: %t", kind, source, at(volume, "read_only") == true)
	}
	for _, key := range []string{"configs", "secrets"} {
		for _, item := range list(service[key]) {
			target := at(item, "target")
			if target == nil || target == "" {
				target = at(item, "source")
			}
			defaultDir := map[string]string{"configs": "/", "secrets": "/run/secrets"}[key]
			if name := fmt.Sprint(target); !path.IsAbs(name) {
				target = path.Join(defaultDir, name)
			}
			values[key+"."+fmt.Sprint(target)] = ""
		}
	}
	dockerDeploy(values, service["deploy"])
	return values
}

// trimLeadingNewlines formats the arguments of a command without their leading newlines, which
// docker loses when it prints YAML.
func trimLeadingNewlines[W any](words []W) string {
	var trimmed []string
	for _, word := range words {
		trimmed = append(trimmed, strings.TrimLeft(fmt.Sprint(word), "\n"))
	}
	return fmt.Sprint(trimmed)
}

func dockerDeploy(values map[string]string, deploy any) {
	note := func(key string, value any) {
		if value != nil {
			values["deploy."+key] = fmt.Sprint(value)
		}
	}
	note("mode", at(deploy, "mode"))
	note("replicas", at(deploy, "replicas"))
	note("endpoint_mode", at(deploy, "endpoint_mode"))
	for _, kind := range []string{"update_config", "rollback_config"} {
		for _, key := range []string{"parallelism", "delay", "failure_action", "monitor", "order"} {
			note(kind+"."+key, at(deploy, kind, key))
		}
	}
	for _, key := range []string{"condition", "delay", "max_attempts", "window"} {
		note("restart_policy."+key, at(deploy, "restart_policy", key))
	}
	for _, kind := range []string{"limits", "reservations"} {
		if cpus, err := strconv.ParseFloat(fmt.Sprint(at(deploy, "resources", kind, "cpus")), 64); err == nil {
			note(kind+".cpus", int64(cpus*1e9+0.5))
		}
		note(kind+".memory", at(deploy, "resources", kind, "memory"))
	}
	for _, text := range list(at(deploy, "placement", "constraints")) {
		note("constraint."+strings.ReplaceAll(fmt.Sprint(text), " ", ""), "")
	}
}

// flattenGitswarm is the counterpart of flattenDocker for a loaded service. Settings that have a
// default are included only if docker's output has them.
func flattenGitswarm(service swarm.Service, their map[string]any) map[string]string {
	task := service.Task
	values := map[string]string{"image": task.Image}
	for key, words := range map[string][]string{"entrypoint": task.Entrypoint, "command": task.Command} {
		if len(words) > 0 {
			values[key] = trimLeadingNewlines(words)
		}
	}
	for key, text := range map[string]string{"user": task.User, "working_dir": task.WorkingDir, "hostname": task.Hostname} {
		if text != "" {
			values[key] = text
		}
	}
	for name, value := range task.Env {
		values["environment."+name] = value
	}
	for _, port := range append(slices.Clone(service.Ports), task.HostPorts...) {
		mode := map[bool]string{true: "host", false: "ingress"}[port.Host]
		values[fmt.Sprintf("ports.%d:%d/%s", port.Published, port.Target, port.Protocol)] = mode
	}
	explicit := map[string]string{}
	dockerDeploy(explicit, their["deploy"])
	for _, mount := range task.Mounts {
		source := mount.Source
		if mount.Kind == swarm.MountVolume {
			source = strings.Replace(source, "/", "_", 1)
		}
		if slices.ContainsFunc(list(their["volumes"]), func(v any) bool {
			return at(v, "type") == "volume" && at(v, "source") == nil && path.Clean(fmt.Sprint(at(v, "target"))) == mount.Target
		}) {
			source = "" // Docker leaves anonymous volumes unnamed
		}
		values["volumes."+mount.Target] = fmt.Sprintf("%s %s, read-only: %t", mount.Kind, source, mount.ReadOnly)
	}
	for _, file := range task.Files {
		switch file.Kind {
		case swarm.FileConfig:
			values["configs."+file.Target] = ""
		case swarm.FileSecret:
			values["secrets."+file.Target] = ""
		}
	}
	addRepositoryMounts(values, service, their)
	for key, value := range gitswarmDeploy(service) {
		if _, ok := explicit[key]; ok || strings.HasPrefix(key, "deploy.constraint.") {
			values[key] = value
		}
	}
	return values
}

// addRepositoryMounts records the relative bind mounts that became repository files or a volume.
func addRepositoryMounts(values map[string]string, service swarm.Service, their map[string]any) {
	for _, volume := range list(their["volumes"]) {
		target := path.Clean(fmt.Sprint(at(volume, "target")))
		mounted := slices.ContainsFunc(service.Task.Files, func(f swarm.File) bool {
			return (f.Kind == swarm.FileRepo || f.Kind == swarm.FileDirectory) && f.Target == target
		})
		kept := slices.ContainsFunc(service.Task.Mounts, func(m swarm.Mount) bool { return m.Target == target && m.Kind == swarm.MountVolume })
		if mounted || kept && at(volume, "type") == "bind" {
			values["volumes."+target] = fmt.Sprintf("repository , read-only: %t", at(volume, "read_only") == true)
		}
	}
}

func gitswarmDeploy(service swarm.Service) map[string]string {
	values := map[string]string{
		"deploy.mode": string(service.Mode), "deploy.replicas": strconv.Itoa(service.Replicas), "deploy.endpoint_mode": string(service.Endpoint),
		"deploy.restart_policy.condition": string(service.Restart.Condition), "deploy.restart_policy.delay": formatDuration(service.Restart.Delay),
		"deploy.restart_policy.max_attempts": fmt.Sprint(service.Restart.MaxAttempts), "deploy.restart_policy.window": formatDuration(service.Restart.Window),
		"deploy.limits.cpus": fmt.Sprint(service.Task.Limits.NanoCPUs), "deploy.limits.memory": fmt.Sprint(service.Task.Limits.Memory),
		"deploy.reservations.cpus": fmt.Sprint(service.Reservations.NanoCPUs), "deploy.reservations.memory": fmt.Sprint(service.Reservations.Memory),
	}
	for kind, policy := range map[string]swarm.RolloutPolicy{"update_config": service.Update, "rollback_config": service.Rollback} {
		prefix := "deploy." + kind + "."
		values[prefix+"parallelism"], values[prefix+"delay"] = fmt.Sprint(policy.Parallelism), formatDuration(policy.Delay)
		values[prefix+"failure_action"], values[prefix+"monitor"], values[prefix+"order"] = string(policy.OnFailure), formatDuration(policy.Monitor), string(policy.Order)
	}
	for _, text := range service.Constraints {
		values["deploy.constraint."+strings.ReplaceAll(text, " ", "")] = ""
	}
	return values
}

// formatDuration formats a duration as docker does.
func formatDuration(d time.Duration) string { return d.String() }
