package manager

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/internal/generate"
	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/internal/variables"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// A stack is loaded with the generated values that it has. If it declares more, they are taken over or
// drawn, and it is loaded again. Admission then checks them against existing data (variables_guard.go).
// They exist only in the candidate until the log entry that stores its revision stores them too.

// generation is the state of a candidate's generated variables.
type generation struct {
	view   *store.View         // that the values were read from
	former swarm.StackName     // as it was known before loading
	record store.Generated     // the stack's own
	stored variables.Generated // what record refers to
	values variables.Generated // those, the former stack's, and the added ones
	added  []addedValue
	update *store.PutGenerated // set by admission if there is something to store
}

// An addedValue is the value of a variable that the stack did not have before.
type addedValue struct {
	generate.Declaration
	text  string          // a placeholder in a plan, unless another stack has the value
	giver swarm.StackName // the stack that it comes from together with a volume, if any
	isNew bool            // no stack has it yet
}

// sharedValues holds the values of the shared variables among the stacks that are loaded together, by name.
type sharedValues = map[string]string

// readGenerated reads the generated values that a candidate has, including those of its former name.
func (r *renderer) readGenerated(ctx context.Context, c *candidate) (err error) {
	g, source := &c.generation, c.origin.Source
	if c.fromSibling {
		source = c.record.Source
	}
	g.view, g.former = r.store.View(), c.former
	g.record = g.view.Generated(source, c.found.Name, c.origin.Preview)
	if g.stored, err = r.generatedSet(ctx, g.record.Content); err != nil {
		return err
	}
	former := g.view.Generated(source, c.former, c.origin.Preview)
	inherited, err := r.generatedSet(ctx, former.Content)
	if _, runs := g.view.Stack(c.former); runs { // the own values are left from an earlier stack of this name
		g.values = inherited.Or(g.stored)
	} else {
		g.values = g.stored.Or(inherited)
	}
	return err
}

// generatedSet reads generated variables. The empty digest is the empty set.
func (s *clusterState) generatedSet(ctx context.Context, digest swarm.Digest) (set variables.Generated, err error) {
	if digest == "" {
		return set, nil
	}
	data, err := s.blobs.Get(ctx, digest)
	if err == nil {
		err = codec.Decode(data, &set)
	}
	if err != nil {
		return nil, fmt.Errorf("read generated variables: %w", err)
	}
	return set, nil
}

// offerShared adds the values that a loaded candidate has for its shared variables.
func (c *candidate) offerShared(shared sharedValues) {
	for _, d := range c.loaded.Generated() {
		if value, has := c.valueOf(d.Name); d.Shared && has && shared[d.Name] == "" {
			shared[d.Name] = value
		}
	}
}

func (c *candidate) valueOf(name string) (string, bool) {
	if value, set := c.found.Variables[name]; set {
		return value, true
	}
	return c.generation.values.Lookup(c.variables, name)
}

// completeGenerated gives loaded candidates the values that they lack, and loads those again. Each has
// been loaded from the project with the same index.
func (r *renderer) completeGenerated(ctx context.Context, from compose.Tree, candidates []*candidate, projects []compose.Project, shared sharedValues) error {
	for _, c := range candidates {
		c.offerShared(shared)
	}
	var incomplete []*candidate
	var again []compose.Project
	for i, c := range candidates {
		if c.stack == nil {
			continue
		}
		if err := r.addMissingValues(ctx, c, shared); err != nil {
			return err
		}
		if slices.ContainsFunc(c.generation.added, func(v addedValue) bool { return v.text != generate.Placeholder(v.Name) }) {
			projects[i].Generated, projects[i].Unreviewed = c.generation.values.Texts(), c.unmerged
			incomplete, again = append(incomplete, c), append(again, projects[i])
		}
	}
	for i, result := range r.loader.LoadAll(ctx, from, again) {
		incomplete[i].noteLoaded(result)
	}
	return nil
}

func (r *renderer) addMissingValues(ctx context.Context, c *candidate, shared sharedValues) error {
	g := &c.generation
	g.values = g.values.Declare(c.loaded.Generated())
	for _, d := range c.loaded.Generated() {
		if !d.Needed || g.values[d.Name].Text != "" {
			continue
		}
		added := addedValue{Declaration: d}
		var err error
		if added.giver, added.text, err = r.existingValue(ctx, c, d); err != nil {
			return err
		}
		if added.isNew = added.text == ""; d.Shared && added.giver == "" {
			added.text = cmp.Or(shared[d.Name], added.text)
		}
		switch {
		case c.fork, c.planned && added.text == "":
			added.text = generate.Placeholder(d.Name)
		case added.text == "":
			if added.text, err = d.Draw(rand.Reader); err != nil {
				return err
			}
		}
		if d.Shared && !c.fork {
			shared[d.Name] = added.text
		}
		g.added = append(g.added, added)
		g.values[d.Name] = variables.GeneratedValue{Text: added.text, At: r.now(), Shared: d.Shared}
	}
	return nil
}

// existingValue returns the value that a variable has in a stack that hands a volume to the candidate, or
// else in one that shares it. Text is empty if there is none. Giver is set only in the first case.
func (r *renderer) existingValue(ctx context.Context, c *candidate, d generate.Declaration) (giver swarm.StackName, text string, err error) {
	for _, giver := range c.volumeGivers() {
		text, _, err := r.valueIn(ctx, c.generation.view, c.generation.view.Generated(c.origin.Source, giver, c.origin.Preview), c.origin.Source, d.Name)
		if text != "" || err != nil {
			return giver, text, err
		}
	}
	if d.Shared {
		_, text, err = r.sharedValue(ctx, c, d.Name)
	}
	return "", text, err
}

// volumeGivers returns the other stacks whose volumes with data a candidate takes over.
func (c *candidate) volumeGivers() (givers []swarm.StackName) {
	view := c.generation.view
	names := ownership.Names(view.VolumeNames())
	for _, volume := range c.stack.Volumes {
		if c.preview { // its files name the volumes of production
			volume.Was = c.formerPreviewVolume(view, volume)
		}
		for _, name := range []swarm.VolumeID{swarm.NewVolumeID(c.found.Name, volume.Name), volume.Was} {
			if id := names.Resolve(name); name != "" && !volume.External && names.Owner(id) != c.found.Name && hasData(view, id) {
				givers = append(givers, names.Owner(id))
			}
		}
	}
	return givers
}

// sharedValue returns another stack of the environment or preview that shares a variable, and its value.
// It prefers a stack that exists to one that was removed.
func (r *renderer) sharedValue(ctx context.Context, c *candidate, name string) (holder swarm.StackName, text string, _ error) {
	view, scope := c.generation.view, store.Generated{Source: c.origin.Source, Preview: c.origin.Preview}
	for _, other := range view.AllGenerated() {
		if !other.SameScope(scope) || other.Stack == c.found.Name {
			continue
		}
		value, isShared, err := r.valueIn(ctx, view, other, scope.Source, name)
		if err != nil {
			return "", "", err
		}
		if value == "" || !isShared {
			continue
		}
		if _, exists := view.Stack(other.Stack); exists {
			return other.Stack, value, nil
		}
		holder, text = other.Stack, value
	}
	return holder, text, nil
}

// valueIn returns the stored or generated value that a source's stack has for a variable, or "".
func (s *clusterState) valueIn(ctx context.Context, view *store.View, of store.Generated, source swarm.SourceID, name string) (text string, shared bool, _ error) {
	generated, generatedErr := s.generatedSet(ctx, of.Content)
	set, err := s.variableSet(ctx, overridesOf(view, source, of))
	text, _ = generated.Lookup(set, name)
	return text, generated[name].Shared, errors.Join(generatedErr, err)
}

// overridesOf returns the stored variables that take precedence over a stack's generated ones.
func overridesOf(view *store.View, source swarm.SourceID, of store.Generated) swarm.Digest {
	if of.Preview == "" {
		return view.Variables(source, of.Stack, false)
	}
	record, _ := view.Stack(of.Stack)
	return cmp.Or(record.Head.Variables, view.Variables(source, previewenv.OriginalName(of.Preview, of.Stack), true))
}

// generationSteps describes for a plan the values that a candidate would get.
func (c *candidate) generationSteps() (steps []swarm.Step) {
	for _, added := range c.generation.added {
		why := fmt.Sprintf("variable %s will be generated", added.Name)
		switch {
		case added.giver != "":
			why = fmt.Sprintf("variable %s gets its value from stack %s, together with the volume", added.Name, added.giver)
		case added.Shared && (!added.isNew || added.text != generate.Placeholder(added.Name)):
			why = fmt.Sprintf("variable %s gets the value that other stacks share", added.Name)
		}
		steps = append(steps, swarm.Step{Verb: swarm.Adjust, Stack: c.found.Name, Why: why})
	}
	return steps
}
