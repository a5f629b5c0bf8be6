package secrets

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// A Rotation rolls out the current values of external secrets and configs to the stacks that use
// them.
type Rotation struct {
	Store *store.Store

	Content  func(ctx context.Context, digest swarm.Digest) (*swarm.Stack, error)              // loads a stack; nil for an empty digest
	Render   func(ctx context.Context, stack, before *swarm.Stack) (swarm.Digest, error)       // stores a stack and its task specs
	External func(ctx context.Context, kind swarm.FileKind, name string) (swarm.Digest, error) // returns a secret's current digest
	Kept     func(swarm.StackRecord) []swarm.Digest                                            // lists the revisions that garbage collection retains

	// Images is optional. It replaces the lost images of a stack, and reports whether there were any.
	//
	// Deprecated: managers replace lost images in place, without a rollout.
	Images func(*swarm.Stack) bool
}

// Used returns the external secrets and configs that stacks use, with one entry for each version in
// use.
func (r Rotation) Used(ctx context.Context) ([]store.ExternalSecret, error) {
	var used []store.ExternalSecret
	for _, record := range r.Store.View().Stacks() {
		if record.Removing {
			continue
		}
		for _, head := range []swarm.Rendered{record.Accepted, revisions.Base(record)} {
			stack, err := r.Content(ctx, head.Content)
			if err != nil {
				return nil, err
			}
			for _, secret := range externalOf(stack) {
				if !slices.Contains(used, secret) {
					used = append(used, secret)
				}
			}
		}
	}
	return used, nil
}

// externalOf returns the external secrets and configs of stack, which may be nil.
func externalOf(stack *swarm.Stack) (used []store.ExternalSecret) {
	if stack == nil {
		return nil
	}
	for _, service := range stack.Services {
		for _, file := range service.Task.Files {
			if name, external := strings.CutPrefix(file.Name, swarm.ExternalContent); external {
				used = append(used, store.ExternalSecret{Kind: file.Kind, Name: name, Content: file.Content})
			}
		}
	}
	return used
}

// Give starts a rollout with the new value of an external secret or config in each stack that uses
// it. A stack that admission refuses does not hold up the others.
func (r Rotation) Give(ctx context.Context, secret store.ExternalSecret, by string) (failed error) {
	changed := func(prev store.ExternalSecret) (swarm.Digest, error) {
		if prev.Kind == secret.Kind && prev.Name == secret.Name {
			return secret.Content, nil
		}
		return prev.Content, nil
	}
	cause := &changelog.Request{Summary: fmt.Sprintf("set %s %s", secret.Kind, secret.Name)}
	for _, record := range r.Store.View().Stacks() {
		if err := r.updateRecord(record.Name, func(record swarm.StackRecord) error { return r.rollOut(ctx, record, changed, by, cause) }); err != nil {
			failed = errors.Join(failed, fmt.Errorf("roll out new %s %s to stack %s: %w", secret.Kind, secret.Name, record.Name, err))
		}
	}
	return failed
}

// UpdateImages starts a rollout in each stack for which Images has a replacement. As with a new
// secret, a revision that failed stays quarantined.
//
// Deprecated: managers replace lost images in place, without a rollout.
func (r Rotation) UpdateImages(ctx context.Context) error {
	same := func(prev store.ExternalSecret) (swarm.Digest, error) { return prev.Content, nil }
	for _, record := range r.Store.View().Stacks() {
		if err := r.updateRecord(record.Name, func(record swarm.StackRecord) error { return r.rollOut(ctx, record, same, "", nil) }); err != nil {
			return fmt.Errorf("roll out rebuilt images to stack %s: %w", record.Name, err)
		}
	}
	return nil
}

// updateRecord calls change with the stack's latest record, retrying if the record was modified
// concurrently.
func (r Rotation) updateRecord(name swarm.StackName, change func(swarm.StackRecord) error) error {
	for {
		record, found := r.Store.View().Stack(name)
		if !found {
			return nil
		}
		if err := change(record); !errors.Is(err, store.ErrStale) {
			return err
		}
	}
}

// secretResolver returns the current digest of an external secret or config. Its argument is the
// version that a stack uses now.
type secretResolver func(prev store.ExternalSecret) (swarm.Digest, error)

// rollOut redeploys the stack's serving revision with updated secrets. If a newer commit has
// failed, its secrets are updated too, but it stays quarantined and is not deployed.
func (r Rotation) rollOut(ctx context.Context, record swarm.StackRecord, resolve secretResolver, by string, cause *changelog.Request) error {
	if record.Removing {
		return nil
	}
	accepted, err := r.refreshSecrets(ctx, record.Accepted, resolve)
	if err != nil {
		return err
	}
	current := revisions.Base(record)
	next, err := r.refreshSecrets(ctx, current, resolve)
	if err != nil {
		return err
	}
	if next.Content == current.Content && (!record.Rollout.Again.IsZero() || revisions.Withdrawn(record)) {
		next = accepted // the failure was caused by the environment or another stack, and will be retried automatically
	}
	if err := r.updateQuarantine(ctx, record, next.Content, resolve); err != nil {
		return err
	}
	switch {
	case next.Content == current.Content, next.Content == record.Accepted.Content:
		return nil
	case next.Content == accepted.Content && (record.Problem == nil || record.Problem.Kind != swarm.ProblemPolicy):
		return r.Store.Admit(ctx, store.Command{By: by, Change: cause, Operate: &store.Operate{Stack: record.Name, Accept: &accepted}})
	case record.Rollout.Phase == swarm.PhasePaused:
		return nil // an operator decides whether to continue or roll back: a job may have changed data irreversibly
	}
	updates := revisions.Instead(record, next, accepted)
	return r.Store.Admit(ctx, store.Command{By: by, Change: cause, AcceptStacks: &store.AcceptStacks{Stacks: updates}})
}

// updateQuarantine keeps failed revisions quarantined after a secret changes. The quarantine list
// holds digests, and a new secret value changes a revision's digest, so the new digests are added.
// The digest that is about to be rolled out is skipped.
func (r Rotation) updateQuarantine(ctx context.Context, record swarm.StackRecord, next swarm.Digest, resolve secretResolver) error {
	failed, kept := quarantined(record), r.Kept(record)
	changed := len(failed) > len(record.Quarantine)
	var entries []swarm.Quarantined
	for _, q := range slices.Backward(failed) { // write the newest last, so that it stays first in the list
		if !slices.Contains(kept, q.Content) {
			continue
		}
		refreshed, err := r.refreshSecrets(ctx, swarm.Rendered{Content: q.Content}, resolve)
		if err != nil {
			return err
		}
		if refreshed.Content != next {
			changed = changed || refreshed.Content != q.Content
			q.Content = refreshed.Content
			entries = append(entries, q)
		}
	}
	if !changed {
		return nil
	}
	for _, q := range entries {
		decision := swarm.Decision{Stack: record.Name, Version: record.Version, Quarantine: &q}
		if _, err := r.Store.Propose(ctx, store.Command{Decide: &store.Decide{Decision: decision}}); err != nil {
			return err
		}
	}
	return nil
}

// quarantined returns the stack's quarantine list, including the revision that it is rolling back
// from.
func quarantined(record swarm.StackRecord) []swarm.Quarantined {
	accepted := record.Accepted
	blameless := revisions.Base(record).Content == accepted.Content || revisions.Withdrawn(record)
	if blameless || slices.ContainsFunc(record.Quarantine, func(q swarm.Quarantined) bool { return q.Content == accepted.Content }) {
		return record.Quarantine
	}
	rolledBack := swarm.Quarantined{Content: accepted.Content, Revision: accepted.Revision, Why: record.Rollout.Why, At: record.Rollout.Turned}
	return append([]swarm.Quarantined{rolledBack}, record.Quarantine...)
}

// refreshSecrets renders a revision again with the current values of its external secrets and
// configs.
func (r Rotation) refreshSecrets(ctx context.Context, head swarm.Rendered, resolve secretResolver) (swarm.Rendered, error) {
	stack, err := r.Content(ctx, head.Content)
	if err != nil || stack == nil {
		return head, err
	}
	updated, changed := *stack, false
	updated.Services = slices.Clone(stack.Services)
	for i := range updated.Services {
		task := &updated.Services[i].Task
		task.Files = slices.Clone(task.Files)
		for j := range task.Files {
			file := &task.Files[j]
			name, external := strings.CutPrefix(file.Name, swarm.ExternalContent)
			if !external {
				continue
			}
			content, err := resolve(store.ExternalSecret{Kind: file.Kind, Name: name, Content: file.Content})
			if err != nil {
				return head, fmt.Errorf("provide %s %s to service %s: %w", file.Kind, name, updated.Services[i].Name, err)
			}
			changed = changed || content != file.Content
			file.Content = content
		}
	}
	if rebuilt := r.Images != nil && r.Images(&updated); !changed && !rebuilt {
		return head, nil
	}
	head.Content, err = r.Render(ctx, &updated, stack)
	return head, err
}

// Renewed returns an earlier or pending revision of a stack with its secrets updated to their
// current values. If a value is unavailable, for example during a provider outage, the value in the
// serving revision is used.
func (r Rotation) Renewed(ctx context.Context, record swarm.StackRecord, head swarm.Rendered) (swarm.Rendered, error) {
	current, err := r.Content(ctx, revisions.Base(record).Content)
	if err != nil {
		return head, err
	}
	running := externalOf(current)
	return r.refreshSecrets(ctx, head, func(prev store.ExternalSecret) (swarm.Digest, error) {
		content, err := r.External(ctx, prev.Kind, prev.Name)
		if err == nil {
			return content, nil
		}
		at := slices.IndexFunc(running, func(secret store.ExternalSecret) bool { return secret.Kind == prev.Kind && secret.Name == prev.Name })
		if at < 0 {
			return "", err
		}
		return running[at].Content, nil
	})
}

// RenewWaiting updates the secrets in the revision that an operator is about to accept: the one
// pending under plan, or else the stack's latest commit.
func (r Rotation) RenewWaiting(ctx context.Context, name swarm.StackName, plan string) error {
	return r.updateRecord(name, func(record swarm.StackRecord) error {
		if reread := record.Reread; reread != nil && plan != "" && reread.Plan == plan {
			return r.renewReread(ctx, record, *reread)
		}
		head, err := r.Renewed(ctx, record, record.Head)
		if err != nil || head == record.Head {
			return err
		}
		return r.Store.Admit(ctx, store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{revisions.Update(record, head, record.Problem)}}})
	})
}

func (r Rotation) renewReread(ctx context.Context, record swarm.StackRecord, reread swarm.Reread) error {
	head, err := r.Renewed(ctx, record, reread.Head)
	if err != nil || head == reread.Head {
		return err
	}
	reread.Head = head
	note := store.StackInputs{Name: record.Name, Inputs: record.Inputs, Reread: &reread, Version: record.Version}
	if _, err := r.Store.Propose(ctx, store.Command{NoteInputs: &store.NoteInputs{Stacks: []store.StackInputs{note}}}); err != nil {
		return err
	}
	return store.ErrStale // the store silently ignores the update if the record has changed, so retry to verify that it was applied
}
