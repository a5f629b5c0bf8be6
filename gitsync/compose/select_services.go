package compose

import (
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// selectServices removes the merged services that WorkTree.Services leaves out. As in Docker Compose,
// naming a service enables it whatever its profiles are, and one that runs stays.
func (l *loading) selectServices(services map[string]any) {
	tree := l.project.WorkTree
	if tree == nil {
		return
	}
	for _, name := range tree.Services {
		if services[name] == nil {
			l.refuse(l.first(), "", "", "no service is named %s; the project has %s", name, strings.Join(slices.Sorted(maps.Keys(services)), ", "))
			return
		}
	}
	selected := map[string]bool{}
	var visit func(name string, enable bool)
	visit = func(name string, enable bool) {
		service, found := services[name].(map[string]any)
		if enable {
			delete(service, "profiles")
		}
		if !found || selected[name] {
			return
		}
		selected[name] = true
		dependencies, _ := service["depends_on"].(map[string]any)
		for other, dependency := range dependencies {
			keys, _ := dependency.(map[string]any)
			visit(other, keys["required"] != false)
		}
		build, _ := service["build"].(map[string]any)
		contexts, _ := build["additional_contexts"].(map[string]any)
		for _, context := range contexts {
			if other, ok := strings.CutPrefix(scalar(context), types.ServicePrefix); ok {
				visit(other, true)
			}
		}
	}
	for _, name := range slices.Concat(tree.Services, tree.Running) {
		visit(name, true)
	}
	if len(tree.Services) > 0 {
		l.outline.Partial = true
		maps.DeleteFunc(services, func(name string, _ any) bool { return !selected[name] })
	}
}
