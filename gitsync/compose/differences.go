package compose

import (
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

const differencesHint = "to see what these differences from Docker Compose mean, run `gitswarm validate` with -o wide"

// Difference is a documented way in which a project runs differently than under Docker Compose.
type Difference struct {
	ID       string   `json:"id"`
	Services []string `json:"services,omitempty"` // empty if it concerns the whole project
}

// differenceRules lists the differences that depend on what a Compose file says about a service.
var differenceRules = []struct {
	id      string
	applies func(rendered, swarm.Service) bool
}{
	{"git-files", func(_ rendered, s swarm.Service) bool { return hasFile(s, swarm.FileRepo, swarm.FileDirectory) }},
	{"git-writes", func(_ rendered, s swarm.Service) bool {
		return slices.ContainsFunc(s.Task.Files, func(f swarm.File) bool { return f.Writable })
	}},
	{"build-modes", func(_ rendered, s swarm.Service) bool { return s.Build != nil }},
	{"data-directories", func(r rendered, s swarm.Service) bool {
		return slices.ContainsFunc(r.Stack.Volumes, func(v swarm.Volume) bool {
			return v.Folder != "" && slices.ContainsFunc(s.Task.Mounts, func(m swarm.Mount) bool { return m.Source == v.Name })
		})
	}},
	{"config-files", func(_ rendered, s swarm.Service) bool { return hasFile(s, swarm.FileConfig, swarm.FileSecret) }},
	{"tmpfs-mode", func(_ rendered, s swarm.Service) bool {
		return slices.ContainsFunc(s.Task.Mounts, func(m swarm.Mount) bool { return m.Kind == swarm.MountTmpfs })
	}},
	{"default-restart", func(_ rendered, s swarm.Service) bool { return s.Restart.Implicit }},
	{"unhealthy-restart", func(_ rendered, s swarm.Service) bool { return s.Task.Health != nil && len(s.Task.Health.Test) > 0 }},
	{"completed-jobs", func(r rendered, s swarm.Service) bool {
		awaits := func(d swarm.Dependency) bool { return d.Service == s.Name && d.Condition == swarm.ServiceCompleted }
		return slices.ContainsFunc(r.Stack.Services, func(other swarm.Service) bool { return slices.ContainsFunc(other.DependsOn, awaits) })
	}},
	{"optional-dependencies", func(_ rendered, s swarm.Service) bool {
		return slices.ContainsFunc(s.DependsOn, func(d swarm.Dependency) bool { return d.Optional })
	}},
	{"virtual-ip", func(_ rendered, s swarm.Service) bool { return s.Replicas > 1 && s.Endpoint == swarm.VIP }},
	{"routing-mesh", func(_ rendered, s swarm.Service) bool { return len(s.Ports) > 0 }},
	{"link-aliases", func(r rendered, s swarm.Service) bool {
		return slices.ContainsFunc(r.Findings, func(f swarm.Finding) bool { return f.Rule == "services."+s.Name+".links" })
	}},
	{"container-name", func(r rendered, s swarm.Service) bool {
		return slices.ContainsFunc(r.Findings, func(f swarm.Finding) bool { return f.Rule == "services."+s.Name+".container_name" })
	}},
}

func hasFile(s swarm.Service, kinds ...swarm.FileKind) bool {
	return slices.ContainsFunc(s.Task.Files, func(f swarm.File) bool { return slices.Contains(kinds, f.Kind) })
}

// differences returns those that apply to a project. A refused project has no services to judge.
func (r rendered) differences() (found []Difference) {
	if slices.ContainsFunc(r.Findings, func(f swarm.Finding) bool { return f.Code == swarm.FindingUnsetVariable }) {
		found = append(found, Difference{ID: "unset-variables"})
	}
	services := r.Stack.WithoutPreStart().Services
	for _, rule := range differenceRules {
		d := Difference{ID: rule.id}
		for _, s := range services {
			if rule.applies(r, s) {
				d.Services = append(d.Services, s.Name)
			}
		}
		if len(d.Services) > 0 {
			found = append(found, d)
		}
	}
	return found
}

// differencesText returns "git-files (web), default-restart (db, web)".
func differencesText(differences []Difference) string {
	var parts []string
	for _, d := range differences {
		text := d.ID
		if len(d.Services) > 0 {
			text += " (" + strings.Join(d.Services, ", ") + ")"
		}
		parts = append(parts, text)
	}
	return strings.Join(parts, ", ")
}
