package gitsync

import (
	"errors"
	"path"

	"github.com/go-git/go-git/v5/plumbing"
	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/textfile"
	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/internal/util/yamlnode"
	"github.com/gitswarm/gitswarm/swarm"
)

// outline is what a YAML file is, seen from outside.
type outline struct {
	compose bool     // it has services that are containers
	parts   []string // files that it includes, extends or is merged with, as it writes them
	further []string // those that it is merged with, by x-gitswarm.files
	was     string   // x-gitswarm.was, as it is written

	services []string
	partial  bool // a service has no image, so the file cannot be deployed by itself
}

var (
	// mayHaveServices spares the parsing of most files.
	mayHaveServices = lazyregexp.New(`(?:services|include)["']?\s*:`)
	servicesLine    = lazyregexp.New(`(?m)^["']?services["']?[ \t]*:[ \t]*(?:#.*)?\r?$`)
	containerLine   = lazyregexp.New(`(?m)^[ \t]+["']?(?:image|build|extends|deploy)["']?[ \t]*:`)
)

// readOutline looks whether a file is a Compose file. One with a mistake is one
// still: it must not vanish with what runs of it.
func readOutline(data []byte) (o outline) {
	data = decoded(data)
	if !mayHaveServices.Match(data) {
		return outline{}
	}
	document, err := parseYAML(data)
	if err != nil {
		o.compose = servicesLine.Match(data) && containerLine.Match(data)
		return o
	}
	if include := yamlnode.Lookup(document, "include"); include != nil {
		items := []*yaml.Node{include}
		if include.Kind == yaml.SequenceNode {
			items = include.Content
		}
		for _, item := range items {
			o.parts = append(o.parts, includedNames(*item)...)
		}
		o.compose = len(o.parts) > 0
	}
	if files := yamlnode.Lookup(yamlnode.Lookup(document, "x-gitswarm"), "files"); files != nil {
		o.further = includedNames(*files)
		o.parts = append(o.parts, o.further...)
	}
	if was := yamlnode.Lookup(yamlnode.Lookup(document, "x-gitswarm"), "was"); was != nil {
		o.was = was.Value
	}
	services := yamlnode.Lookup(document, "services")
	if services == nil || services.Kind != yaml.MappingNode {
		return o
	}
	for i := 1; i < len(services.Content); i += 2 {
		service := yamlnode.Resolve(services.Content[i])
		has := func(key string) bool { return yamlnode.Lookup(service, key) != nil }
		complete := has("image") || has("build") || has("extends") || has("<<")
		o.compose, o.partial = o.compose || complete || has("deploy"), o.partial || !complete
		o.services = append(o.services, services.Content[i-1].Value)
		if file := yamlnode.Lookup(yamlnode.Lookup(service, "extends"), "file"); file != nil && file.Kind == yaml.ScalarNode {
			o.parts = append(o.parts, file.Value)
		}
	}
	return o
}

// decoded is a text in UTF-8 without a byte-order mark, as far as that can be
// told.
func decoded(data []byte) []byte {
	text, err := textfile.Decode(data)
	if err != nil {
		return data
	}
	return text
}

// outline looks at a file of the tree, once for each content.
func (t *Tree) outline(file string) (outline, error) {
	_, entry, err := t.findOwn(file)
	if err != nil || entry.IsDir() {
		return outline{}, nil // a link that leads nowhere is no stack
	}
	facts := t.objects.facts
	if o, known := cacheGet(facts, facts.outlines, entry.hash); known {
		return o, nil
	}
	// As it lies in git: what is encrypted or in Git LFS concerns nobody here, and
	// must not keep the other files from being found.
	data, err := t.objects.read(plumbing.BlobObject, entry.hash, maxListing)
	if err != nil && !errors.Is(err, ErrTooLarge) {
		return outline{}, t.failed(file, err)
	}
	o := readOutline(data)
	cachePut(facts, facts.outlines, entry.hash, o)
	return o, nil
}

// FormerName returns a stack's x-gitswarm.was without loading the stack, or "" if its files do not
// have that key. Of the variables in it, only those in git are known before loading.
func (t *Tree) FormerName(f Found) (was swarm.StackName) {
	for _, file := range f.Files {
		if o, err := t.outline(file); err == nil && o.was != "" { // loading reports the error
			was = ""
			if name := f.expandName(t, o.was); validName.MatchString(name) {
				was = swarm.StackName(name)
			}
		}
	}
	return was
}

// within are the parts of a file as paths of the tree.
func (o outline) within(dir string) (parts []string) {
	for _, part := range o.parts {
		parts = append(parts, path.Join(dir, part))
	}
	return parts
}
