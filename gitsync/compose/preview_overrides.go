package compose

import (
	"cmp"
	"maps"
	"slices"

	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/internal/util/yamlnode"
)

// PreviewOverrides names the files of a project that were written for another commit: the tracked
// branch's override files, which are merged into a pull request's stack.
type PreviewOverrides struct {
	Files []string `cbor:"1,keyasint,omitempty"` // among Project.Files

	// Services are those of the tracked branch, each with its image, which is empty if it is built.
	Services map[string]string `cbor:"2,keyasint,omitempty"`
}

// serviceMap has the pull request's name for each service of an override file that it has renamed,
// and an empty name for each that it does not have.
type serviceMap map[string]string

// fitOverride adapts an override file to the services of the files before it.
func (l *loading) fitOverride(doc *document) {
	overrides := l.project.PreviewOverrides
	if overrides == nil || !slices.Contains(overrides.Files, doc.name) {
		return
	}
	images := l.declaredImages()
	services := under(doc.top, "services")
	fit := serviceMap{}
	for _, service := range pairs(services) {
		name := service.key.Value
		_, declared := images[name]
		_, tracked := overrides.Services[name]
		if declared || !tracked && isComplete(service.value) { // the latter runs only in previews
			continue
		}
		at, renamed := place{doc.name, service.key.Line}, overrides.successor(name, images)
		if renamed != "" && under(services, renamed) == nil {
			fit[name] = renamed
			l.warn(at, "services."+name, "", "the pull request has no service %s, so these settings apply to %s, which has its image", name, renamed)
			continue
		}
		fit[name] = ""
		l.warn(at, "services."+name, "", "the pull request has no service %s, so these settings are ignored", name)
	}
	if len(fit) > 0 {
		doc.fit = fit
		fit.apply(doc.top)
	}
}

// declaredImages returns the services of the files that were opened so far, in the form of
// PreviewOverrides.Services.
func (l *loading) declaredImages() map[string]string {
	images, built := map[string]string{}, map[string]bool{}
	for _, doc := range l.docs {
		if doc.library {
			continue
		}
		for _, service := range pairs(under(doc.top, "services")) {
			if name := service.key.Value; isComplete(service.value) {
				built[name] = built[name] || under(service.value, "build") != nil
				images[name] = cmp.Or(doc.text(under(service.value, "image")), images[name])
			}
		}
	}
	for name := range images {
		if built[name] {
			images[name] = ""
		}
	}
	return images
}

// isComplete reports whether a service's entry can run without an entry in another file.
func isComplete(service *yaml.Node) bool {
	return under(service, "image") != nil || under(service, "build") != nil || under(service, "extends") != nil
}

// successor returns the new name of a service that the pull request lacks, or "" if it has none. A
// service counts as renamed if, among those with its image, it is the only one to go and one other is new.
func (o *PreviewOverrides) successor(name string, images map[string]string) string {
	image, tracked := o.Services[name]
	onlyIn := func(these, others map[string]string) []string {
		return slices.DeleteFunc(slices.Collect(maps.Keys(these)), func(service string) bool {
			_, inBoth := others[service]
			return inBoth || these[service] != image
		})
	}
	if added := onlyIn(images, o.Services); tracked && len(added) == 1 && len(onlyIn(o.Services, images)) == 1 {
		return added[0]
	}
	return ""
}

// apply renames and removes the services of a Compose file, also in depends_on.
func (m serviceMap) apply(top *yaml.Node) {
	services := under(top, "services")
	m.applyToNames(services)
	for _, service := range pairs(services) {
		m.applyToNames(under(service.value, "depends_on"))
	}
}

// applyToNames changes the keys of a mapping, or the items of a list.
func (m serviceMap) applyToNames(node *yaml.Node) {
	if node == nil {
		return
	}
	width := 1
	if node.Kind == yaml.MappingNode {
		width = 2
	}
	var kept []*yaml.Node
	for entry := range slices.Chunk(node.Content, width) {
		name := *yamlnode.Resolve(entry[0])
		if renamed, listed := m[name.Value]; listed {
			if name.Value = renamed; renamed == "" {
				continue
			}
		}
		kept = append(append(kept, &name), entry[1:]...)
	}
	node.Content = kept
}

// fitted returns a file's text as compose-go must read it. Findings refer to the document instead,
// which keeps the line numbers.
func (d *document) fitted(text []byte) []byte {
	if d.fit == nil {
		return text
	}
	edited, found := parse(d.name, text)
	if found != nil {
		return text // compose-go reports it
	}
	d.fit.apply(edited.top)
	data, err := yaml.Marshal(withoutAliases(edited.top))
	if err != nil {
		return text
	}
	return data
}

// withoutAliases returns a copy that does not depend on the anchors of removed services.
func withoutAliases(node *yaml.Node) *yaml.Node {
	expanded := *yamlnode.Resolve(node)
	expanded.Anchor, expanded.Content = "", slices.Clone(expanded.Content)
	for i, child := range expanded.Content {
		expanded.Content[i] = withoutAliases(child)
	}
	return &expanded
}
