package pullrequests

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/previews"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	// releaseBranch labels the running release in a temporary preview. No branch can have this name, so the
	// release differs from the requested revision even if only its images do.
	releaseBranch = "running release"

	rehearsalTTL = 12 * time.Hour // ends an attempt that nothing else ends
)

var errNotFetched = errors.New("cannot fetch")

// startAfresh waits until the stacks of an earlier deployment are gone with their volumes, and chooses the name.
func (r *rehearsal) startAfresh(ctx context.Context) error {
	r.name = r.preview.Name + "-rehearsal"
	for began := time.Now(); len(r.temporaryStacks(r.key())) > 0 || r.hasVolumes(r.name) && time.Since(began) < stallNotice; {
		if time.Since(began) > stallTimeout {
			return obstacle{"the removal of an earlier rehearsal", "the stacks of an earlier rehearsal are still being removed"}
		}
		if err := r.removeRehearsal(ctx, r.key()); err != nil {
			return err
		}
		if err := sleep.For(ctx, rehearsalPoll); err != nil {
			return err
		}
	}
	// A hash that is no longer than the preview's name fits wherever that does.
	for i := 0; !r.isFree(r.name) && i < 100; i++ {
		sum := sha256.Sum256(fmt.Append(nil, r.key(), i))
		r.name = fmt.Sprintf("%x", sum)[:min(len(r.preview.Name), 12)]
	}
	return nil
}

// isFree reports whether a preview of this name could have the stacks and domains that are rehearsed.
func (r *rehearsal) isFree(name string) bool {
	view := r.Store.View()
	source, _ := view.Source(r.preview.Source)
	_, rules, _ := r.rules(source) // deploy reports the error
	for _, m := range r.preview.Request.Members {
		record, _ := view.Stack(previewenv.StackName(name, m.Stack))
		if _, err := previews.StackName(name, source.ID, m.Stack, record, view.Grants()); err != nil {
			return false
		}
	}
	for _, release := range r.releases {
		if !previews.FitsHosts(rules.Host, name, release.member.Stack, release.content) {
			return false
		}
	}
	_, taken := view.PreviewEnvironment(source.ID, name)
	return !taken && !r.hasVolumes(name) && previews.CheckName(name) == nil
}

// hasVolumes reports whether a node has yet to delete a volume of a removed preview. A new one would wait for that.
func (r *rehearsal) hasVolumes(preview string) bool {
	return slices.ContainsFunc(r.Store.View().DroppedVolumes(), func(v swarm.KeptVolume) bool {
		return strings.HasPrefix(string(v.ID), preview+"-")
	})
}

// deploy makes the temporary preview run the members that selectMembers adds.
func (r *rehearsal) deploy(ctx context.Context, selectMembers func(context.Context, *applier) error) error {
	unlock, err := r.lock(ctx, r.preview.Source, r.name)
	if err != nil {
		return err
	}
	defer unlock()
	a := &applier{
		Runner: r.Runner, order: control.PreviewOrder{Name: r.name}, view: r.Store.View(), shared: map[string]string{},
		dataFrom: r.preview.Request.DataFrom,
	}
	a.source, _ = a.view.Source(r.preview.Source)
	a.current, _ = a.view.PreviewEnvironment(a.source.ID, r.name)
	vanished := len(a.current.Stacks) == 0 && r.result.Baseline == previewenv.Worked
	if vanished || len(a.current.Stacks) > 0 && a.current.Rehearses != r.preview.Name {
		return errRemoved
	}
	if a.accepted, a.rules, err = r.rules(a.source); err != nil {
		return err
	}
	a.rules.Open = false // nobody needs to see it
	preview := swarm.Preview{
		Name: r.name, Source: a.source.ID, Ref: r.preview.Ref, Until: time.Now().UTC().Add(rehearsalTTL), Rehearses: r.preview.Name,
	}
	if err := a.readCredential(ctx); err != nil {
		return err
	}
	if preview.Login, err = a.login(ctx); err != nil {
		return err
	}
	if err := selectMembers(ctx, a); err != nil {
		return err
	}
	stacks, err := a.render(ctx, &preview)
	if err != nil {
		return err
	}
	return a.accept(ctx, stacks, new(control.PreviewLogin))
}

// selectRelease adds each stack from the commit that it runs, with its images. Variables and override files are
// the preview's.
func (r *rehearsal) selectRelease(ctx context.Context, a *applier) (err error) {
	a.changed = []string{}
	if a.tracked, err = gitsync.Discover(a.accepted.Tree, a.Stacks.SearchOf(a.source)); err != nil {
		return err
	}
	for _, release := range r.releases {
		if release.record.Applied != nil {
			return failure.Conflict("stack "+string(release.record.Name)+" runs files that were applied by hand", "")
		}
		if a.commit, err = a.fetchRevision(ctx, release.record.Healthy.Revision); err != nil {
			return err
		}
		a.commit.Revision = swarm.NewRevision(releaseBranch, a.commit.Revision.Commit())
		if a.discovered, err = gitsync.Discover(a.commit.Tree, a.Stacks.SearchOf(a.source)); err != nil {
			return err
		}
		if err := a.readDeployed(ctx); err != nil {
			return err
		}
		found, exists := find(a.discovered, release.record.Name)
		if at := slices.IndexFunc(a.discovered.Stacks, func(f gitsync.Found) bool { return f.Dir == release.record.Path }); !exists && at >= 0 {
			found, exists = a.discovered.Stacks[at], true // another environment may give it another name
		}
		if !exists {
			return failure.Conflict(fmt.Sprintf("%s has no stack %s for previews", release.record.Healthy.Revision.Short(), release.record.Name), "")
		}
		a.current.Request.Members = []previewenv.Member{{Stack: found.Name, Variables: release.member.Variables}}
		m, err := a.add(ctx, found)
		if err != nil {
			return err
		}
		m.commit, m.pinned = a.commit, release.content.Services
	}
	return nil
}

// selectCommit adds the preview's stacks with the images that they have there.
func (r *rehearsal) selectCommit(ctx context.Context, a *applier) (err error) {
	request := r.preview.Request
	if a.commit, err = a.fetchRevision(ctx, request.Revision); err != nil {
		return err
	}
	for _, m := range request.Members {
		a.order.Stacks = append(a.order.Stacks, m.Stack)
	}
	request.Members = slices.Concat(request.Members, a.current.Request.Members) // the latter tell the former names
	a.current.Request = request
	if err := a.selectStacks(ctx); err != nil {
		return err
	}
	for _, m := range a.members {
		if m.pinned, err = r.previewImages(ctx, m); err != nil {
			return err
		}
	}
	return nil
}

// previewImages returns the services whose images a member takes from the preview. As in a merge, a tag that
// the commit does not change keeps the release's digest.
func (r *rehearsal) previewImages(ctx context.Context, m *member) ([]swarm.Service, error) {
	at := slices.IndexFunc(r.preview.Stacks, func(s swarm.StackRecord) bool { return s.Name == previewenv.StackName(r.preview.Name, m.Stack) })
	if at < 0 {
		return nil, errRemoved
	}
	own, err := r.content(ctx, r.preview.Stacks[at].Head.Content)
	if err != nil {
		return nil, err
	}
	for _, release := range r.releases {
		for i, service := range own.Services {
			old, _ := release.content.Service(service.Name)
			sameTag := service.Build == nil && m.Images[service.Name] == "" && old.Task.Image == service.Task.Image
			if release.member.Stack == m.Stack && sameTag {
				own.Services[i] = old
			}
		}
	}
	return own.Services, nil
}

func (a *applier) fetchRevision(ctx context.Context, revision swarm.Revision) (*gitsync.Commit, error) {
	fetched, err := a.FetchRevision(ctx, a.sourceAt(revision.Branch()), a.credential, revision)
	if err != nil {
		return nil, fmt.Errorf("%w %s: %w", errNotFetched, revision.Short(), err)
	}
	commit := *fetched
	commit.Revision = revision
	return &commit, nil
}
