package compose

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/loader"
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
	selected, builders := map[string]bool{}, l.imageBuilders(services)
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
		if len(tree.Services) > 0 { // a registry's image must not stand in for that of a service that is left out
			if builder, found := services[builders[normalizedImage(scalar(service["image"]))]].(map[string]any); found && build == nil {
				build, _ = builder["build"].(map[string]any)
				service["build"], service["pull_policy"] = build, types.PullPolicyBuild
			}
			for _, image := range l.baseImages(build) {
				visit(builders[normalizedImage(image)], true)
			}
		}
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

// imageBuilders returns the names of the merged services that are built, by normalized image name.
func (l *loading) imageBuilders(services map[string]any) map[string]string {
	builders := map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(services)) {
		if service, _ := services[name].(map[string]any); service["build"] != nil && service["pull_policy"] != types.PullPolicyAlways {
			image := normalizedImage(cmp.Or(scalar(service["image"]), strings.ToLower(l.project.Name+"-"+name)))
			builders[image] = cmp.Or(builders[image], name)
		}
	}
	return builders
}

// baseImages returns the images that a merged build section uses. The conversion reports its errors.
func (l *loading) baseImages(section map[string]any) []string {
	var build types.BuildConfig
	if section == nil || loader.Transform(section, &build) != nil {
		return nil
	}
	text := []byte(build.DockerfileInline)
	if len(text) == 0 {
		context := inside(l.project.Dir, l.relativePath(l.project.Dir, build.Context))
		text, _ = l.from.Read(inside(context, l.relativePath(context, cmp.Or(build.Dockerfile, "Dockerfile"))), maxFileBytes)
	}
	return dockerfileImages(string(text), build.Args.ToMapping())
}
