package pullrequests

import (
	"context"
	"crypto/rand"
	"crypto/sha1" //nolint:gosec // hashes a random password, so collisions do not matter
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/gitsync/signature"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/previews"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// An applier holds the state of one ApplyPreview call.
type applier struct {
	*Runner
	order    control.PreviewOrder
	by       string // empty for an automatic preview
	view     *store.View
	now      time.Time
	source   swarm.Source
	rules    previews.Limits
	current  previewenv.Preview // zero if the preview is new
	accepted *gitsync.Commit    // provides the preview rules and override files
	commit   *gitsync.Commit    // provides the stacks
	password string

	credential swarm.Credential // the source's git credential
	discovered gitsync.Discovered
	tracked    gitsync.Discovered // the stacks of accepted
	base       gitsync.Discovered // the stacks before the pull request; see readBase
	changed    []string           // files that the pull request changes; nil if its history is too short to tell
	deployed   map[swarm.StackName]*swarm.Stack

	dataFrom  swarm.SourceID // see previewenv.Request
	untrusted bool

	members  []*member // sorted by stack
	warnings []string
	shared   map[string]string // see Rendering.Shared
}

func (a *applier) apply(ctx context.Context) (login control.PreviewLogin, err error) {
	if a.accepted, a.rules, err = a.Runner.rules(a.source); err != nil {
		return login, err
	}
	ttl, err := resolveTTL(a.rules, a.order.TTL)
	if err != nil {
		return login, err
	}
	a.current, _ = a.view.PreviewEnvironment(a.source.ID, a.order.Name)
	if a.commit, err = a.fetch(ctx); err != nil {
		return login, err
	}
	if err := a.checkOrder(ctx); err != nil {
		return login, err
	}
	if err := a.awaitPredecessor(ctx); err != nil {
		return login, err
	}
	if err := a.selectStacks(ctx); err != nil {
		return login, err
	}
	if len(a.members) == 0 {
		return login, a.removeUnchanged(ctx)
	}
	if err := previews.CheckQuota(previews.All(a.view.Previews()), a.source.ID, a.order.Name, a.rules.Most); err != nil {
		return login, failure.Conflict(err.Error(), "")
	}
	if err := a.selectData(ctx); err != nil {
		return login, err
	}
	preview := swarm.Preview{Name: a.order.Name, Source: a.source.ID, Ref: a.order.Ref, By: a.by, Until: a.now.Add(ttl)}
	if a.Store.Speaks(store.IdleLevel) {
		preview.IdleAfter = a.rules.Idle
	}
	if preview.Login, err = a.login(ctx); err != nil {
		return login, err
	}
	stacks, err := a.render(ctx, &preview)
	if err != nil {
		return login, err
	}
	if login.Password = a.password; a.password != "" {
		login.User = user
	}
	return login, a.accept(ctx, stacks, &login)
}

// checkOrder refuses the request of a pipeline that a later commit's has overtaken. A ref's name always stands for its
// current commit, and so does the head of a pull request that an automatic preview follows.
func (a *applier) checkOrder(ctx context.Context) error {
	current, requested := a.current.Request.Revision, a.commit.Revision
	byCommitID := a.by != "" && strings.EqualFold(a.order.Ref, requested.Commit())
	if !byCommitID || a.Supersedes == nil || current == "" || current.Commit() == requested.Commit() {
		return nil
	}
	late, err := a.Supersedes(ctx, a.sourceAt(a.order.Ref), a.credential, current, requested)
	if err != nil { // after a force-push, the server may no longer have the preview's commit
		a.Log.Warn("cannot compare the commits of a preview", "preview", a.order.Name, "err", err)
	}
	if !late {
		return ctx.Err()
	}
	text := fmt.Sprintf("%s was superseded by %s", requested.Short(), current.Short())
	return withCode(failure.Conflict(text, "to go back, pass a branch or tag as --ref, or remove the preview first"), control.CodeSuperseded)
}

// removeUnchanged ends a preview whose commit needs none, and returns the error that reports that.
func (a *applier) removeUnchanged(ctx context.Context) error {
	text := a.commit.Revision.Short() + " changes no stack"
	if len(a.current.Stacks) > 0 {
		if _, err := a.removeStacks(ctx, a.current.Stacks, a.by); err != nil {
			return err
		}
		text += ", so the preview was removed"
	}
	return withCode(failure.Conflict(text, "select stacks with --stack; "+a.availableStacks()), control.CodeUnchanged)
}

// accept stores the request, deploys its stacks and removes the preview's others, in one log entry. A
// stack definition that failed before is retried, because the preview was requested explicitly.
func (a *applier) accept(ctx context.Context, stacks []store.AcceptStack, login *control.PreviewLogin) error {
	request := previewenv.Request{Revision: a.commit.Revision, DataFrom: a.dataFrom, Untrusted: a.untrusted}
	record := previewenv.Record{Source: a.source.ID, Name: a.order.Name, Request: request}
	for i, m := range a.members {
		m.VolumesWere, stacks[i].Warnings = a.formerVolumes(m), append(stacks[i].Warnings, a.maskWarnings(m)...)
		record.Request.Members = append(record.Request.Members, m.Member)
	}
	accept := &store.AcceptStacks{Stacks: slices.Clone(stacks), Preview: &record}
	for _, old := range a.current.Stacks {
		stays := func(s store.AcceptStack) bool {
			return s.Name == old.Name || s.Transfer != nil && s.Transfer.From == old.Name
		}
		if !slices.ContainsFunc(stacks, stays) {
			accept.Stacks = append(accept.Stacks, removal(old))
		}
	}
	accept.LogKeys = a.Store.Speaks(swarm.ConditionsLevel)
	if err := a.Store.Admit(ctx, store.Command{By: a.by, AcceptStacks: accept}); err != nil {
		return err
	}
	login.Warnings = a.warnings
	for _, stack := range stacks {
		login.Stacks = append(login.Stacks, stack.Name)
		for _, warning := range stack.Warnings {
			login.Warnings = append(login.Warnings, findingLine(warning))
		}
		record, _ := a.Store.View().Stack(stack.Name)
		if previewenv.HasFailed(record, stack.Head.Content) {
			if err := a.Stacks.Retry(ctx, stack.Name, a.by); err != nil {
				return err
			}
		}
	}
	return nil
}

// resolveSource returns the source with the given ID, or the only source if the ID is empty.
func resolveSource(view *store.View, id swarm.SourceID) (swarm.Source, error) {
	all := view.Sources()
	if id != "" {
		source, found := view.Source(id)
		if !found {
			return source, failure.NotFound("source "+string(id)+" not found", "run `gitswarm source ls` to list sources")
		}
		return source, nil
	}
	if len(all) != 1 {
		return swarm.Source{}, failure.Conflict(fmt.Sprintf("the cluster has %d sources", len(all)), "select one with "+status.SourceChoices(all))
	}
	return all[0], nil
}

// fetch fetches the requested ref and verifies its signature. The preview's git objects are cached,
// so later fetches are incremental.
func (a *applier) fetch(ctx context.Context) (*gitsync.Commit, error) {
	if err := a.readCredential(ctx); err != nil {
		return nil, err
	}
	commit, err := a.Git.Fetch(ctx, a.sourceAt(a.order.Ref), a.credential)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", a.order.Ref, err)
	}
	cluster, _ := a.view.Cluster()
	if err := signature.CheckRef(cluster.Settings.CommitSigners, commit.Raw, commit.Tag, a.now); err != nil {
		return nil, fmt.Errorf("read %s: %w", a.order.Ref, err)
	}
	return commit, nil
}

func (a *applier) readCredential(ctx context.Context) error {
	if a.source.Credential == "" {
		return nil
	}
	data, err := a.Blobs.Get(ctx, a.source.Credential)
	if err == nil {
		err = codec.Decode(data, &a.credential)
	}
	if err != nil {
		return fmt.Errorf("read the source's credential: %w", err)
	}
	return nil
}

// sourceAt returns a copy of the source that tracks the given branch instead. The copy has its own
// ID, so that the source itself does not hold the pull request's commits.
func (a *applier) sourceAt(branch string) swarm.Source {
	source := a.source
	source.ID += swarm.SourceID("-preview-" + a.order.Name)
	source.Branch = branch
	return source
}

// login returns the digest of the blob that holds the preview's password, generating a password if
// needed. The password does not change during the preview's lifetime.
func (a *applier) login(ctx context.Context) (swarm.Digest, error) {
	switch {
	case a.rules.Open:
		return "", nil
	case a.current.Login != "":
		data, err := a.Blobs.Get(ctx, a.current.Login)
		a.password = string(data)
		return a.current.Login, err
	}
	a.password = rand.Text()
	return a.Blobs.PutSecret(ctx, []byte(a.password))
}

// user is the basic auth user name for all previews.
const user = "preview"

func htpasswdEntry(password string) string {
	sum := sha1.Sum([]byte(password)) //nolint:gosec // as above
	return user + ":{SHA}" + base64.StdEncoding.EncodeToString(sum[:])
}
