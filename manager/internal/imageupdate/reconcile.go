package imageupdate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/imageedit/versions"
	"github.com/gitswarm/gitswarm/manager/registry"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// A pass reconciles the updates of one stack.
type pass struct {
	*Controller
	schedule *schedule
	view     *store.View
	cluster  swarm.Cluster
	source   swarm.Source
	name     swarm.StackName
	stack    *versions.Stack // without services if the source no longer has the stack

	proposal   swarm.UpdateProposal
	problem    string
	overridden error // about the first service whose image a stored variable decides
	exposes    bool  // the stack uses stored variables in public keys
	stored     store.PutImageUpdates
}

func (c *Controller) reconcile(ctx context.Context, view *store.View, t target, s *schedule) error {
	source, watched := view.Source(t.source)
	if !watched || source.Suspended != "" {
		return nil
	}
	p := &pass{Controller: c, schedule: s, view: view, source: source, name: t.stack, stack: &versions.Stack{}}
	p.cluster, _ = view.Cluster()
	p.proposal = status.UpdateProposal(source, t.stack)
	if record, _ := view.Stack(t.stack); record.Source == t.source && !record.Removing {
		if record.Head.Content == "" || record.Applied != nil {
			return nil // the images in git are unknown
		}
		if err := p.load(ctx, record); err != nil {
			return err
		}
	}
	p.stored = store.PutImageUpdates{Source: t.source, Stack: t.stack, Updates: p.stack.Record.Updates, Proposal: p.proposal}
	p.problem = p.stored.Updates.Problem

	limited, cancel := context.WithTimeout(ctx, stackTimeout)
	defer cancel()
	observeErr := p.observe(limited) // a service that cannot be checked does not block the others
	err := p.propose(limited)
	if errors.Is(err, gitsync.ErrBranchMoved) {
		s.next, err = time.Time{}, c.Sources.Sync(limited, t.source)
	}
	if p.problem, err = "", cmp.Or(err, observeErr, p.overridden); err != nil {
		p.problem = err.Error()
	}
	return errors.Join(err, p.save(ctx, ""))
}

func (p *pass) load(ctx context.Context, record swarm.StackRecord) (err error) {
	content := func(digest swarm.Digest) *swarm.Stack {
		stack, readErr := p.Contents(ctx, digest)
		err = cmp.Or(err, readErr)
		return stack
	}
	head, running := content(record.Head.Content), content(record.Healthy.Content)
	if err != nil {
		return err
	}
	p.stack, p.exposes = versions.NewStack(record, head, running), head != nil && len(head.Exposed) > 0
	for _, pair := range versions.Rollbacks(record) {
		p.stack.NoteRollback(content(pair[0]), content(pair[1]))
	}
	return err
}

// observe records the versions that the registries have, and returns the first error.
func (p *pass) observe(ctx context.Context) (first error) {
	for _, s := range p.stack.Services {
		if s.Policy.Track == "" {
			continue
		}
		if err := p.observeService(ctx, s); err != nil && first == nil {
			first = fmt.Errorf("service %s: %w", s.Service, err)
		}
	}
	return first
}

func (p *pass) observeService(ctx context.Context, s *versions.Service) (err error) {
	if reason := versions.CheckTrack(s.Image, s.Policy.Track); reason != "" {
		return errors.New(reason)
	}
	since := time.Now().Add(-s.Interval())
	var releases []versions.Tag
	if s.Policy.Track != swarm.TrackDigest {
		if releases, err = p.lookups.releases(ctx, s.Ref.Name, since); err != nil {
			return err
		}
	}
	for _, tag := range s.Watched(releases) {
		var digest swarm.Digest
		if s.Pins() {
			// A response from before the commit could name an older digest than git does.
			digest, err = p.lookups.digest(ctx, s.Ref.With(tag, ""), slices.MaxFunc([]time.Time{since, p.schedule.changed}, time.Time.Compare))
		}
		switch {
		case err == nil:
			s.Observe(tag, digest, p.Store.Now())
		case tag == s.Ref.Tag || !errors.Is(err, registry.ErrNotFound):
			return err
		}
	}
	return nil
}

// choose returns the changes to commit directly and those for the pull request.
func (p *pass) choose(ctx context.Context) (direct, reviewed []swarm.ImageChange, err error) {
	chosen := make(map[string]swarm.ImageVersion)
	for _, s := range p.stack.Services {
		for _, v := range s.Ready(p.Store.Now()) {
			usable, err := p.usable(ctx, s, v)
			if err != nil {
				return nil, nil, fmt.Errorf("service %s: %w", s.Service, err)
			}
			if usable {
				chosen[s.Service] = v
				break
			}
		}
	}
	direct, reviewed = p.stack.Changes(chosen)
	overridden := func(change swarm.ImageChange) bool { return p.isOverridden(ctx, change) }
	return slices.DeleteFunc(direct, overridden), slices.DeleteFunc(reviewed, overridden), nil
}

// isOverridden reports whether a stored variable would keep a committed change from taking effect.
// Such a service does not block the updates of others. Other errors recur when the commit is made.
func (p *pass) isOverridden(ctx context.Context, change swarm.ImageChange) bool {
	if !p.exposes {
		return false
	}
	commit, _, err := p.head()
	if err != nil {
		return false
	}
	edit, err := p.Sources.Edit(ctx, p.source, commit, p.name, []swarm.ImageChange{change})
	if edit.Overridden {
		p.overridden = cmp.Or(p.overridden, err)
	}
	return edit.Overridden
}

// usable inspects a version and reports whether it can replace the service's image.
func (p *pass) usable(ctx context.Context, s *versions.Service, v swarm.ImageVersion) (bool, error) {
	since := time.Now().Add(-s.Interval())
	facts, err := p.lookups.inspect(ctx, s.Ref.With(v.Tag, v.Digest), p.Platform(), since)
	if err != nil || !s.Check(v, facts, p.view.Nodes()) {
		return false, err
	}
	next := p.lookups.manifest(ctx, s.Ref.Name, facts.Manifest, p.Platform(), since) // cached by inspect
	if v.Tag == s.Ref.Tag || !versions.Predates(next.created, time.Now()) {
		return true, next.err
	}
	current := p.lookups.manifest(ctx, s.Ref.Name, s.Facts.Manifest, p.Platform(), since)
	if current.err != nil && !errors.Is(current.err, registry.ErrNotFound) {
		return false, current.err
	}
	return s.CheckAge(v, next.created, current.created), nil
}

// propose makes the repository reflect the chosen versions.
func (p *pass) propose(ctx context.Context) error {
	fresh := p.proposal.Branch == "" || time.Now().After(p.schedule.forgeDue)
	if fresh {
		if err := p.readPullRequest(ctx); err != nil {
			return err
		}
	}
	if p.source.Status.Problem != "" || len(p.stack.Services) > 0 && !p.stack.Settled() {
		return nil
	}
	direct, reviewed, err := p.choose(ctx)
	switch {
	case err != nil:
		return err
	case len(direct) == 0 && p.upToDate(reviewed):
		return nil
	case !fresh: // a person may have closed or edited the pull request
		p.schedule.forgeDue = time.Time{}
		return p.propose(ctx)
	case len(direct) > 0:
		return p.commitDirectly(ctx, direct)
	case len(reviewed) == 0:
		return p.closePullRequest(ctx)
	}
	return p.publishPullRequest(ctx, reviewed)
}

// save stores the state if it has changed. The event may be empty.
func (p *pass) save(ctx context.Context, event string) error {
	next, now := p.stored, p.Store.Now()
	next.Proposal, next.Event = p.proposal, event
	next.Updates = swarm.StackUpdates{Services: p.stack.State(now), Problem: p.problem}
	if p.problem != "" {
		next.Updates.Since = cmp.Or(p.stored.Updates.Since, now)
	}
	if reflect.DeepEqual(next, p.stored) {
		return nil
	}
	if _, err := p.Store.Propose(ctx, store.Command{PutImageUpdates: &next}); err != nil {
		return fmt.Errorf("record image updates: %w", err)
	}
	p.stored = next
	p.stored.Event = ""
	return nil
}
