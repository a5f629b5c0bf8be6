package imageedit

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/swarm"
)

type stackKey struct {
	environment string
	name        swarm.StackName
}

// stack is a stack as it loads with some edits applied.
type stack struct {
	found   gitsync.Found
	project compose.Project
	tree    *overlay
	loaded  compose.Loaded
	problem error // why the files are refused
}

// image returns a service's image, or "" if the stack has no such service or does not load.
func (s *stack) image(service string) string {
	found, _ := s.loaded.Stack.Service(service)
	return found.Task.Image
}

// hasUnknownVariables reports whether a file of variables is encrypted as a whole and there is no
// key. Such a file could override any variable.
func (s *stack) hasUnknownVariables() bool {
	return slices.ContainsFunc(append([]string{path.Join(s.found.Dir, ".env")}, s.found.EnvFiles...), s.tree.opaque)
}

// loadTarget loads a target's stack, and fails unless it has the service.
func (e *Editor) loadTarget(ctx context.Context, edits map[string][]byte, target Target) (*stack, error) {
	s, err := e.load(ctx, edits, stackKey{e.Search.Environment, target.Stack})
	switch {
	case err != nil:
		return nil, err
	case s.problem != nil && s.tree.imagesOnly && len(s.tree.encrypted) > 0:
		return nil, fmt.Errorf("%w\n%w", s.explainFailure(target.Service), s.problem)
	case s.problem != nil:
		return nil, s.problem
	}
	service, found := s.loaded.Stack.Service(target.Service)
	if !found {
		var names []string
		for _, other := range s.loaded.Stack.Services {
			names = append(names, other.Name)
		}
		return nil, fmt.Errorf("service not found; the stack has %.300s", strings.Join(names, ", "))
	}
	if service.Build != nil {
		return nil, fmt.Errorf("%w: the cluster builds it; push a change to its source code instead", ErrNotEditable)
	}
	return s, nil
}

// load loads one stack with edits applied. It fails only if the files cannot be read.
func (e *Editor) load(ctx context.Context, edits map[string][]byte, key stackKey) (*stack, error) {
	if cached := e.original[key]; cached != nil && len(edits) == 0 {
		return cached, nil
	}
	s := &stack{tree: newOverlay(e.Tree, edits)}
	if s.found, s.problem = e.find(s.tree, key); s.problem == nil {
		f := s.found
		s.project = compose.Project{
			Name: string(f.Name), Dir: f.Dir, Files: f.Files, EnvFiles: f.EnvFiles, Variables: f.Variables, Profiles: f.Profiles,
			Stored: e.storedVariables(key),
		}
		original := e.original[key]
		s.tree.imagesOnly = original != nil && original.tree.imagesOnly // so that both can be compared
		e.render(ctx, s)
		incomplete := len(s.tree.encrypted) > 0 && s.tree.opener == nil || lacksVariables(s.problem) || hasStandIns(s.project.Stored)
		if s.problem != nil && original == nil && incomplete {
			s.tree.imagesOnly = true // without the key or the cluster's values, a valid stack can have unset variables and invalid values
			e.render(ctx, s)
		}
		if _, refused := errors.AsType[*compose.Error](s.problem); s.problem != nil && !refused {
			return nil, s.problem
		}
	}
	if len(edits) == 0 {
		e.original[key] = s
	}
	return s, nil
}

// render runs the Compose loader on a stack's tree.
func (e *Editor) render(ctx context.Context, s *stack) {
	s.loaded, s.problem = e.probe.Load(ctx, s.tree.withOpener(), s.project)
	for i := range s.loaded.Stack.Services {
		task := &s.loaded.Stack.Services[i].Task
		if image, moved := task.Env[imageKey]; moved && s.tree.imagesOnly {
			task.Image = image
		}
	}
}

// lacksVariables reports whether a stack was refused for a variable or an env file, which the cluster may store.
func lacksVariables(err error) bool {
	refused, ok := errors.AsType[*compose.Error](err)
	return ok && slices.ContainsFunc(refused.Findings, func(f swarm.Finding) bool {
		return f.Code == swarm.FindingUnsetVariable || strings.HasSuffix(f.Rule, ".env_file")
	})
}

func (e *Editor) find(tree *overlay, key stackKey) (gitsync.Found, error) {
	all, err := e.discover(tree, key.environment)
	if err != nil {
		return gitsync.Found{}, err
	}
	var names []string
	for _, found := range all {
		if found.Name == key.name && len(found.Findings) > 0 {
			return found, &gitsync.ListingError{Findings: found.Findings}
		}
		if found.Name == key.name {
			return found, nil
		}
		names = append(names, string(found.Name))
	}
	return gitsync.Found{}, fmt.Errorf("stack not found; the repository has [%.300s]", strings.Join(names, ", "))
}

// discover returns the stacks of an environment. Their variables depend on edits to gitswarm.yaml.
func (e *Editor) discover(tree *overlay, environment string) ([]gitsync.Found, error) {
	listings, edited := tree.listings(e.Search.Path)
	if cached, ok := e.found[environment]; ok && !edited {
		return cached, nil
	}
	search := e.Search
	search.Environment = environment
	discovered, err := gitsync.Discover(editedFiles{e.Files, listings}, search)
	if err == nil && !edited {
		e.found[environment] = discovered.Stacks
	}
	return discovered.Stacks, err
}
