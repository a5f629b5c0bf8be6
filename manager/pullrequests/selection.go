package pullrequests

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/internal/util/prose"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/previews"
	"github.com/gitswarm/gitswarm/swarm"
)

// A member is one stack of a preview while the preview is being applied.
type member struct {
	previewenv.Member
	found     gitsync.Found     // as the commit has it
	variables map[string]string // of --var
	loaded    *compose.Loaded   // before its conversion; nil if it does not load
	addresses map[string]string // has the address variables that its files use
	neededBy  swarm.StackName   // set if it is only a dependency of that stack

	// These are only set in a rehearsal.
	commit *gitsync.Commit // if it is not the applier's
	pinned []swarm.Service // see Rendering.Pinned
}

// selectStacks sets the members of the preview. These are the stacks that a request has named or given an
// image, those that the pull request changes, and their dependencies. With --stack, nothing else is added.
func (a *applier) selectStacks(ctx context.Context) (err error) {
	if a.discovered, err = gitsync.Discover(a.commit.Tree, a.Stacks.SearchOf(a.source)); err != nil {
		return fmt.Errorf("find stacks in %s: %w", a.commit.Revision.Short(), err)
	}
	if a.tracked, err = gitsync.Discover(a.accepted.Tree, a.Stacks.SearchOf(a.source)); err != nil {
		return fmt.Errorf("find stacks in %s: %w", a.accepted.Revision.Short(), err)
	}
	if err := a.readDeployed(ctx); err != nil {
		return err
	}
	explicit, single := len(a.order.Stacks) > 0, len(a.discovered.Stacks) == 1
	if !explicit && !single || len(a.rules.Overrides) > 0 {
		changed, err := a.Git.ChangedSince(ctx, a.sourceAt(a.source.Branch), a.credential, a.commit)
		if err == nil { // fails if the server has too little history
			a.changed = append([]string{}, changed...)
		}
	}
	a.readBase(ctx)
	for _, name := range a.order.Stacks {
		if _, exists := find(a.discovered, name); !exists {
			return failure.NotFound(fmt.Sprintf("%s has no stack %s", a.commit.Revision.Short(), name), a.availableStacks())
		}
	}
	for _, found := range a.discovered.Stacks {
		old, known := a.currentMember(found)
		stays := known && (old.Named || explicit || a.sameCommit())
		if stays || slices.Contains(a.order.Stacks, found.Name) || !explicit && (single || a.isChanged(found)) {
			if _, err := a.add(ctx, found); err != nil {
				return err
			}
		}
	}
	if err := a.assignImages(ctx); err != nil || explicit {
		return err
	}
	return a.addDependencies(ctx)
}

// readBase finds the stacks as they were when the pull request diverged, if it has changed gitswarm.yaml. What
// the tracked branch has changed there since is not the pull request's change.
func (a *applier) readBase(ctx context.Context) {
	a.base = a.tracked
	isListing := func(file string) bool { return slices.Contains(gitsync.Listings(a.source.Path), file) }
	switch {
	case a.changed == nil:
	case !slices.ContainsFunc(a.changed, isListing):
		a.base = a.discovered
	case a.MergeBase != nil:
		err := a.MergeBase(ctx, a.sourceAt(a.source.Branch), a.credential, a.commit, func(base *gitsync.Commit) (err error) {
			a.base, err = gitsync.Discover(base.Tree, a.Stacks.SearchOf(a.source))
			return err
		})
		if err != nil {
			a.base = a.tracked
		}
	}
}

func find(discovered gitsync.Discovered, name swarm.StackName) (gitsync.Found, bool) {
	at := slices.IndexFunc(discovered.Stacks, func(f gitsync.Found) bool { return f.Name == name })
	if at < 0 {
		return gitsync.Found{}, false
	}
	return discovered.Stacks[at], true
}

// maxListedStacks limits the stacks that one message names.
const maxListedStacks = 20

func (a *applier) availableStacks() string {
	var names []swarm.StackName
	for _, found := range a.discovered.Stacks {
		names = append(names, found.Name)
	}
	return "available stacks: " + prose.CommaList(names, maxListedStacks)
}

func (a *applier) sameCommit() bool {
	return a.current.Request.Revision.Commit() == a.commit.Revision.Commit()
}

// readDeployed reads what production runs for the stacks of the commit.
func (a *applier) readDeployed(ctx context.Context) error {
	a.deployed = map[swarm.StackName]*swarm.Stack{}
	for _, found := range a.discovered.Stacks {
		tracked, _ := a.trackedStack(found)
		record, _ := a.view.Stack(tracked.Name)
		if record.Source != a.source.ID || record.Accepted.Content == "" {
			continue
		}
		stack, err := a.content(ctx, record.Accepted.Content)
		if err != nil {
			return fmt.Errorf("read stack %s: %w", record.Name, err)
		}
		a.deployed[found.Name] = stack
	}
	return nil
}

func (r *Runner) content(ctx context.Context, digest swarm.Digest) (*swarm.Stack, error) {
	data, err := r.Blobs.Get(ctx, digest)
	if err != nil {
		return nil, err
	}
	stack := new(swarm.Stack)
	return stack, codec.Decode(data, stack)
}

// trackedStack returns the tracked branch's version of a stack. It has another name if the pull request
// renames the stack, or is older than a rename.
func (a *applier) trackedStack(found gitsync.Found) (gitsync.Found, bool) {
	for _, name := range []swarm.StackName{found.Name, a.commit.Tree.FormerName(found)} {
		if tracked, exists := find(a.tracked, name); exists {
			return tracked, true
		}
	}
	for _, tracked := range a.tracked.Stacks {
		if a.accepted.Tree.FormerName(tracked) == found.Name {
			return tracked, true
		}
	}
	return gitsync.Found{}, false
}

// former returns the stack of the preview that one of the commit continues under a new name, or "". A
// force-push that undoes a rename counts too.
func (a *applier) former(found gitsync.Found) swarm.StackName {
	name := previewenv.StackName(a.order.Name, found.Name)
	if record, _ := a.view.Stack(name); record.Accepted.Content != "" {
		return ""
	}
	was := a.commit.Tree.FormerName(found)
	for _, record := range a.current.Stacks {
		original := previewenv.OriginalName(a.order.Name, record.Name)
		_, remains := find(a.discovered, original)
		old, _ := a.current.Request.Member(original)
		related := original == was || old.Was == found.Name || was != "" && old.Was == was
		if _, hadName := record.FormerNames[name]; !remains && record.Accepted.Content != "" && (related || hadName) {
			return record.Name
		}
	}
	return ""
}

// currentMember returns the stored request for a stack, also if the commit renames it.
func (a *applier) currentMember(found gitsync.Found) (previewenv.Member, bool) {
	if old, known := a.current.Request.Member(found.Name); known {
		return old, true
	}
	return a.current.Request.Member(previewenv.OriginalName(a.order.Name, a.former(found)))
}

func (a *applier) member(name swarm.StackName) *member {
	if at := slices.IndexFunc(a.members, func(m *member) bool { return m.Stack == name }); at >= 0 {
		return a.members[at]
	}
	return nil
}

// add makes a stack a member. It keeps its stored images and variables unless the request replaces them,
// which only one for a new commit does. CI jobs can therefore each apply one stack, and a repeated request
// loses nothing.
func (a *applier) add(ctx context.Context, found gitsync.Found) (*member, error) {
	old, _ := a.currentMember(found)
	m := &member{Member: old, found: found, variables: map[string]string{}}
	named := slices.Contains(a.order.Stacks, found.Name)
	m.Stack, m.Was, m.Named, m.Images = found.Name, a.commit.Tree.FormerName(found), old.Named || named, maps.Clone(old.Images)
	covered := named || len(a.order.Stacks) == 0
	if covered && !a.sameCommit() && a.by != "" {
		m.Images, m.Variables = nil, ""
	}
	if m.Variables != "" {
		data, err := a.Blobs.Get(ctx, m.Variables)
		if err == nil {
			err = codec.Decode(data, &m.variables)
		}
		if err != nil {
			return nil, fmt.Errorf("read the variables of stack %s: %w", found.Name, err)
		}
	}
	if covered && len(a.order.Variables) > 0 {
		maps.Copy(m.variables, a.order.Variables)
		data, err := codec.Encode(m.variables)
		if err == nil {
			m.Variables, err = a.Blobs.PutSecret(ctx, data)
		}
		if err != nil {
			return nil, fmt.Errorf("store the variables of stack %s: %w", found.Name, err)
		}
	}
	at, _ := slices.BinarySearchFunc(a.members, m, func(a, b *member) int { return cmp.Compare(a.Stack, b.Stack) })
	a.members = slices.Insert(a.members, at, m)
	return m, a.inspect(ctx, m)
}

// isChanged reports whether the pull request changes the stack's directory, its entry in gitswarm.yaml, or
// something else that it reads, such as a build context. Without history, it compares with the tracked branch.
func (a *applier) isChanged(found gitsync.Found) bool {
	record, _ := a.view.Stack(found.Name)
	base, _ := find(a.base, found.Name)
	if !maps.Equal(found.Variables, base.Variables) || !slices.Equal(found.Files, base.Files) ||
		!slices.Equal(found.EnvFiles, base.EnvFiles) || !slices.Equal(found.Profiles, base.Profiles) {
		return true
	}
	if a.changed == nil {
		paths := append([]string{found.Dir + "/"}, record.Inputs.Paths...)
		now, err := a.commit.Tree.Digest(paths)
		before, beforeErr := a.accepted.Tree.Digest(paths)
		return err != nil || beforeErr != nil || now != before
	}
	dir, err := a.commit.Tree.Real(found.Dir)
	concerns := func(file string) bool { return dir == "" || strings.HasPrefix(file, dir+"/") }
	return err != nil || slices.ContainsFunc(a.changed, concerns) || gitsync.Touches(a.changed, found, record.Inputs.Paths)
}

// assignImages gives each --image to the stacks that it concerns, and adds those to the preview.
func (a *applier) assignImages(ctx context.Context) error {
	if a.by == "" && !a.sameCommit() && len(a.current.Request.Images()) > 0 {
		return rejectionError([]string{"the preview runs images that were given with --image, so it waits for `gitswarm preview apply` to provide those of " +
			a.commit.Revision.Short()})
	}
	selected := slices.Clone(a.members)
	for _, target := range slices.Sorted(maps.Keys(a.order.Images)) {
		image := a.order.Images[target]
		stack, _, qualified := strings.Cut(target, "/")
		if found, exists := find(a.discovered, swarm.StackName(stack)); qualified && exists && a.member(found.Name) == nil {
			if _, err := a.add(ctx, found); err != nil { // production may lack the stack, or have other services in it
				return err
			}
		}
		service, stacks, err := a.concerned(target, image, selected)
		if err != nil {
			return err
		}
		for _, found := range stacks {
			m := a.member(found.Name)
			if m == nil {
				if m, err = a.add(ctx, found); err != nil {
					return err
				}
			}
			if m.Images == nil {
				m.Images = map[string]string{}
			}
			m.Images[service] = image
		}
	}
	return nil
}

// concerned resolves the target of an --image, which is SERVICE or STACK/SERVICE. If several stacks have the
// service, it prefers those that run the same repository, and then those that were selected anyway.
func (a *applier) concerned(target, image string, selected []*member) (service string, stacks []gitsync.Found, _ error) {
	stack, service, qualified := strings.Cut(target, "/")
	if !qualified {
		service = target
	}
	var all, sameRepository, wanted []gitsync.Found
	for _, found := range a.discovered.Stacks {
		if qualified && string(found.Name) != stack || !qualified && len(a.order.Stacks) > 0 && !slices.Contains(a.order.Stacks, found.Name) {
			continue
		}
		m, content := a.member(found.Name), a.deployed[found.Name]
		if m != nil && m.loaded != nil {
			content = &m.loaded.Stack
		}
		defined, has := content.Service(service)
		if !has && (m == nil || m.loaded != nil) { // a stack that does not load reports that instead
			continue
		}
		if all = append(all, found); previews.SameRepository(defined.Task.Image, image) {
			sameRepository = append(sameRepository, found)
		}
		if slices.Contains(selected, m) {
			wanted = append(wanted, found)
		}
	}
	switch {
	case len(all) == 0:
		return "", nil, rejectionError([]string{fmt.Sprintf("--image: service %s not found in any stack of the preview", target)})
	case len(all) == 1, len(a.order.Stacks) > 0:
		return service, all, nil
	case len(sameRepository) > 0:
		return service, sameRepository, nil
	case len(wanted) > 0:
		return service, wanted, nil
	}
	return "", nil, withCode(failure.Conflict(
		fmt.Sprintf("nothing was started: --image: stacks %s and %s both have a service %s", all[0].Name, all[1].Name, service),
		fmt.Sprintf("name one, as in --image %s/%s=%s, or select it with --stack", all[0].Name, service, image)), control.CodeNotApplied)
}
