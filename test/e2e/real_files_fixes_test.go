package e2e

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/util/shellwords"
	"github.com/gitswarm/gitswarm/swarm"
)

// Findings that a user can fix without editing the Compose file.
var (
	unsetVariable = regexp.MustCompile(`(?:variable|is not in git, so) (\w+)(?: is|, .* are) not set|have no default; .*?(\w+)=`)
	missingFile   = regexp.MustCompile(`^(\S+) does not exist in the repository`)
	onlyBuilt     = regexp.MustCompile(`^services\.([^.]+)\.(image$|build\.)`)
)

// fixFindings adds the variables, files and images that the findings report as missing. It reports
// whether it could fix all of them.
func (f *realFile) fixFindings(findings []swarm.Finding) (fixed bool) {
	files := map[string]string{}
	for _, finding := range findings {
		if finding.Class != swarm.Refused {
			continue
		}
		if variable := unsetVariable.FindStringSubmatch(finding.Text); variable != nil {
			env := path.Join(f.dir(), ".env")
			if files[env] == "" {
				before, _ := os.ReadFile(filepath.Join(f.repo.Work, env)) // the file may not exist
				files[env] = string(before)
			}
			name := variable[1] + variable[2]
			files[env] += name + "=" + sampleValue(name) + "\n"
		} else if missing := missingFile.FindStringSubmatch(finding.Text); missing != nil && !onlyBuilt.MatchString(finding.Rule) {
			files[missing[1]] = sampleContent(missing[1])
		} else if service := onlyBuilt.FindStringSubmatch(finding.Rule); service != nil && (f.overrides[service[1]] == "" || files[path.Join(f.dir(), override)] != "") {
			f.overrides[service[1]] = "registry.example.org/" + f.name + "/" + strings.ToLower(service[1]) + ":built"
			files[path.Join(f.dir(), override)] = f.override()
		} else {
			return false
		}
	}
	must(f.t, f.repo.Write(files))
	return len(files) > 0
}

// override returns an override file that sets an image for each build-only service.
func (f *realFile) override() string {
	text := "services:\n"
	for service, image := range f.overrides {
		text += fmt.Sprintf("  %q: {image: %q}\n", service, image)
	}
	return text
}

// scaleDown sets replica count variables to 1, because their defaults may assume more managers than
// the cluster has.
func (f *realFile) scaleDown() {
	text := ""
	for _, variable := range replicas.FindAllStringSubmatch(read(f.t, filepath.Join(f.root, f.file)), -1) {
		text += variable[1] + "=1\n"
	}
	if text != "" {
		must(f.t, f.repo.Write(map[string]string{path.Join(f.dir(), ".env"): text}))
	}
}

var replicas = regexp.MustCompile(`\$\{(\w*REPLICAS)\b`)

// sampleValue returns a plausible value for a variable.
func sampleValue(variable string) string {
	for part, value := range map[string]string{
		"PORT": "8099", "REPLICAS": "1", "EMAIL": "ana@example.org", "URL": "http://example.org", "DOMAIN": "example.org", "HOST": "example.org",
		"USER": "ana", "ZONE": "Europe/Berlin", "TZ": "Europe/Berlin", "PATH": "./data", "DIR": "./data",
	} {
		if strings.Contains(variable, part) {
			return value
		}
	}
	return "example"
}

// sampleContent returns plausible content for a missing file. Shell scripts exec the stand-in.
func sampleContent(name string) string {
	if path.Ext(name) == ".sh" {
		return "#!/bin/sh\nexec standin \"$@\"\n"
	}
	return "# " + path.Base(name) + "\n"
}

// addScripts writes the health check scripts that services expect in bind-mounted directories, and
// reports whether it wrote any.
func (f *realFile) addScripts(loaded compose.Loaded) (added bool) {
	dirs := map[string]string{} // keyed by volume
	for _, volume := range loaded.Stack.Volumes {
		dirs[volume.Name] = volume.Folder
	}
	for _, service := range loaded.Stack.Services {
		if service.Task.Health == nil || len(service.Task.Health.Test) == 0 {
			continue
		}
		script, _, _ := strings.Cut(service.Task.Health.Test[0], " ")
		for _, mount := range service.Task.Mounts {
			if rest, below := strings.CutPrefix(script, mount.Target+"/"); below && dirs[mount.Source] != "" {
				must(f.t, f.repo.Write(map[string]string{path.Join(f.dir(), dirs[mount.Source], rest): "#!/bin/sh\nexec " + healthCheckFor(service.Task.Image) + "\n"}))
				must(f.t, os.Chmod(filepath.Join(f.repo.Work, f.dir(), dirs[mount.Source], rest), 0o755))
				added = true
			}
		}
	}
	return added
}

// healthCheckFor returns the usual health check command for an image.
func healthCheckFor(image string) string {
	for program, check := range map[string]string{"redis": "redis-cli ping", "postgres": "pg_isready", "mysql": "mysqladmin ping", "mariadb": "mysqladmin ping", "mongo": "mongosh --eval 1"} {
		if strings.Contains(image, program) {
			return check
		}
	}
	return "curl -f http://localhost"
}

var (
	localURL = regexp.MustCompile(`(?:localhost|127\.0\.0\.1|0\.0\.0\.0)(?::(\d+))?`)
	shells   = []string{"sh", "/bin/sh", "bash", "/bin/bash"}
)

// standInFor extends the stand-in s with the ports, programs and users that service needs.
func standInFor(stack swarm.Stack, service swarm.Service, s lab.StandIn) lab.StandIn {
	for _, port := range slices.Concat(service.Ports, service.Task.HostPorts) {
		s.Ports = append(s.Ports, fmt.Sprintf("%d/%s", port.Target, port.Protocol))
	}
	if health := service.Task.Health; health != nil {
		for _, word := range health.Test {
			for _, at := range localURL.FindAllStringSubmatch(word, -1) {
				if at[1] != "" {
					s.Ports = append(s.Ports, at[1]+"/tcp")
				} else if strings.Contains(word, "http") {
					s.Ports = append(s.Ports, "80/tcp")
				}
			}
		}
		if len(health.Test) > 0 {
			program, _, _ := strings.Cut(health.Test[0], " ")
			s.Programs = addProgram(s.Programs, program, service)
		}
	}
	slices.Sort(s.Ports)
	s.Ports = slices.Compact(s.Ports)
	if len(service.Task.Entrypoint) > 0 {
		s.Programs = addProgram(s.Programs, service.Task.Entrypoint[0], service)
	}
	if user, _, _ := strings.Cut(service.Task.User, ":"); strings.Trim(user, "0123456789") != "" && user != "root" && !slices.Contains(s.Users, user) {
		s.Users = append(s.Users, user)
	}
	if runsToCompletion(stack, service) {
		s.Once = append(s.Once, append([]string{}, service.Task.Command...))
	}
	return s
}

// addProgram appends program unless busybox or one of the service's mounts provides it.
func addProgram(programs []string, program string, service swarm.Service) []string {
	mounted := slices.ContainsFunc(service.Task.Files, func(file swarm.File) bool { return strings.HasPrefix(program, file.Target) }) ||
		slices.ContainsFunc(service.Task.Mounts, func(mount swarm.Mount) bool { return strings.HasPrefix(program, mount.Target+"/") })
	if mounted || slices.Contains(programs, program) || slices.Contains(shells, program) || !path.IsAbs(program) && service.Task.Entrypoint == nil {
		return programs
	}
	return append(programs, program)
}

// runsToCompletion reports whether service is a one-off task rather than a server.
func runsToCompletion(stack swarm.Stack, service swarm.Service) bool {
	awaited := slices.ContainsFunc(stack.Services, func(other swarm.Service) bool {
		return slices.ContainsFunc(other.DependsOn, func(d swarm.Dependency) bool {
			return d.Service == service.Name && d.Condition == swarm.ServiceCompleted
		})
	})
	serves := len(service.Ports)+len(service.Task.HostPorts) > 0
	return awaited || service.Mode.Job() || service.Restart.Condition == swarm.RestartNone && !serves
}

var (
	suggestedCommand = regexp.MustCompile("`gitswarm ((?:network create|volume create|secret set|node label|approve) [^`→]+)`")
	offeredApproval  = regexp.MustCompile(`approve it → gitswarm (approve p-\w+)`)
	grant            = regexp.MustCompile("grant it with `gitswarm (policy grant [^`]+)`")
)

// applySuggestions runs the commands and adds the grants that output suggests. It reports whether
// any of them was new.
func (f *realFile) applySuggestions(output string) (applied bool) {
	output = strings.Join(strings.Fields(output), " ") // lines may be wrapped
	for _, command := range append(suggestedCommand.FindAllStringSubmatch(output, -1), offeredApproval.FindAllStringSubmatch(output, -1)...) {
		if f.done[command[1]] {
			continue
		}
		f.done[command[1]], applied = true, true
		words := strings.Fields(strings.NewReplacer(" < FILE", "", " NODE ", " "+f.manager.Name+" ").Replace(command[1]))
		f.t.Logf("$ gitswarm %s\n%s", strings.Join(words, " "), f.do(f.t, words...))
	}
	for _, command := range grant.FindAllStringSubmatch(output, -1) {
		if !f.done[command[1]] {
			f.done[command[1]], applied = true, true
			words, err := shellwords.Split(command[1])
			must(f.t, err)
			f.t.Logf("$ gitswarm %s\n%s", command[1], f.do(f.t, words...))
		}
	}
	return applied
}
