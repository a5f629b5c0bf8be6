package pullrequests

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/internal/seeding"
	"github.com/gitswarm/gitswarm/internal/util/shorten"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	deployAttempts = 3    // before a refusal is a result; a registry or the git server may be the cause
	maxWhySize     = 1000 // bytes
)

// A rehearsal is one attempt to deploy a preview's commit over the running release, in a temporary preview.
// Its methods return an error if the environment has prevented a result.
type rehearsal struct {
	*Runner
	preview previewenv.Preview // whose request is rehearsed
	attempt int

	name     string // of the temporary preview
	releases []release
	result   previewenv.Rehearsal
}

// A release is what the data's environment runs of one of the preview's stacks.
type release struct {
	member  previewenv.Member
	record  swarm.StackRecord
	content *swarm.Stack
}

// An obstacle is an error that names what the rehearsal waits for, in words that may be published.
type obstacle struct{ waiting, why string }

func (o obstacle) Error() string { return o.why }

func (r *rehearsal) key() previewKey { return previewKey{r.preview.Source, r.preview.Name} }

// run stores the result, or what prevents one. The queue removes the temporary preview.
func (r *rehearsal) run(ctx context.Context) error {
	r.result = previewenv.Rehearsal{Revision: r.preview.Request.Revision, Subject: r.preview.RehearsalSubject()}
	err := r.rehearse(ctx)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err == nil {
		r.result.Ended = r.Store.Now().UTC()
		return r.save(ctx, r.result)
	}
	cause := obstacle{"another attempt, because the last one could not be completed", err.Error()}
	errors.As(err, &cause)
	return errors.Join(err, r.noteWaiting(ctx, cause))
}

func (r *rehearsal) rehearse(ctx context.Context) (err error) {
	result := &r.result
	if err := r.findReleases(ctx); err != nil {
		return err
	}
	view := r.Store.View()
	backedUp := func(id swarm.VolumeID) bool { return len(copies.Of(id, view.DataState(id)).OfKind(copies.Backup)) > 0 }
	if !r.expectsData(view.Grants(), backedUp) {
		result.Migration = previewenv.NoSeed
		return nil
	}
	if err := r.startAfresh(ctx); err != nil {
		return err
	}
	result.Baseline = previewenv.NoRelease
	if len(r.releases) > 0 {
		if result.Baseline, err = r.deployRelease(ctx); err != nil {
			return err
		}
	}
	if result.Baseline != previewenv.Worked { // what it has done to the data must not count against the commit
		if err := r.startAfresh(ctx); err != nil {
			return err
		}
	}
	migrated, err := r.migrate(ctx)
	if err != nil {
		return err
	}
	temporary, _ := r.Store.View().PreviewRecord(r.preview.Source, r.name)
	result.Data = temporary.Data
	switch withheld := result.Data.Withheld(r.preview.Data); {
	case result.Migration == previewenv.NotRendered:
	case len(withheld) > 0: // what a migration does to an empty volume says nothing
		result.Migration, result.Why = previewenv.SeedWithheld, withheld[0].Reason
		result.Steps, result.Tables, result.Logs = nil, nil, ""
	case len(result.Data.In(previewenv.Seeded)) == 0:
		result.Migration = previewenv.NoSeed
	}
	if result.Baseline == previewenv.Worked && result.Migration == previewenv.Worked {
		result.Rollback, err = r.rollBack(ctx, migrated)
	}
	return err
}

func (r *rehearsal) findReleases(ctx context.Context) error {
	view := r.Store.View()
	stacks := view.Stacks()
	for _, m := range r.preview.Request.Members {
		own, _ := view.Stack(previewenv.StackName(r.preview.Name, m.Stack))
		record, _ := seeding.Counterpart(stacks, r.preview.Request.DataFrom, m.Stack, m.Was, own.Path)
		known := slices.ContainsFunc(r.releases, func(other release) bool { return other.record.Name == record.Name })
		if record.Healthy.Content == "" || known {
			continue
		}
		content, err := r.content(ctx, record.Healthy.Content)
		if err != nil {
			return fmt.Errorf("read stack %s: %w", record.Name, err)
		}
		r.releases = append(r.releases, release{m, record, content})
		r.result.Releases = append(r.result.Releases, previewenv.Release{Stack: record.Name, Revision: record.Healthy.Revision})
	}
	return nil
}

// expectsData reports whether a new preview may get a seed, or fail for lack of one. The existing one may be older
// than the grant, or than the setting.
func (r *rehearsal) expectsData(grants []swarm.Grant, hasBackups func(swarm.VolumeID) bool) bool {
	predatesSetting := len(r.preview.Data.Volumes) == 0
	for _, release := range r.releases {
		for _, service := range release.content.Services {
			id := swarm.NewServiceID(release.record.Name, service.Name)
			if service.Backup == nil && !slices.ContainsFunc(ownership.Mounted(release.record.Name, service.Task), hasBackups) {
				continue
			}
			masked := service.Backup != nil && service.Backup.Mask != nil
			if predatesSetting || seeding.Permits(grants, id, seeding.Previews, masked) {
				return true
			}
		}
	}
	return len(r.preview.Data.In(previewenv.Seeded)) > 0
}

// deployRelease also applies the migrations that are newer than the backup.
func (r *rehearsal) deployRelease(ctx context.Context) (previewenv.Verdict, error) {
	err := r.deploy(ctx, r.selectRelease)
	if isRefusal(err) || errors.Is(err, errNotFetched) && r.attempt >= deployAttempts {
		return r.notRendered(err), nil
	} else if err != nil {
		return "", fmt.Errorf("deploy the running release: %w", err)
	}
	outcome, err := r.await(ctx, time.Time{})
	return outcome.verdict, err
}

func (r *rehearsal) migrate(ctx context.Context) (_ outcome, err error) {
	observers, began := r.observeTables(ctx), r.Store.Now()
	err = r.deploy(ctx, r.selectCommit)
	if isRefusal(err) && r.attempt >= deployAttempts {
		r.result.Migration = r.notRendered(err)
		return outcome{}, nil
	} else if err != nil {
		return outcome{}, fmt.Errorf("deploy the commit: %w", err)
	}
	migrated, err := r.await(ctx, began)
	if err == nil {
		r.result.Migration, r.result.Took, r.result.Steps = migrated.verdict, migrated.took(), migrated.steps
		r.recordTables(ctx, observers)
	}
	return migrated, err
}

func isRefusal(err error) bool {
	_, refused := errors.AsType[*failure.Failure](err)
	_, unlisted := errors.AsType[*gitsync.ListingError](err)
	return refused || unlisted
}

func (r *rehearsal) notRendered(err error) previewenv.Verdict {
	r.result.Logs, r.result.Why = "", shorten.Bytes(err.Error(), maxWhySize)
	return previewenv.NotRendered
}

// noteWaiting stores why there is no result yet. The zero obstacle says that the rehearsal proceeds.
func (r *rehearsal) noteWaiting(ctx context.Context, cause obstacle) error {
	next := previewenv.Rehearsal{
		Revision: r.result.Revision, Subject: r.result.Subject, Waiting: cause.waiting, Why: shorten.Bytes(cause.why, maxWhySize),
	}
	stored, _ := r.Store.View().PreviewRecord(r.preview.Source, r.preview.Name)
	if last := stored.Rehearsal; last.Subject == next.Subject && last.Waiting == next.Waiting && last.Why == next.Why {
		return nil
	}
	return r.save(ctx, next)
}

func (r *rehearsal) save(ctx context.Context, result previewenv.Rehearsal) error {
	update := &previewenv.Update{Source: r.preview.Source, Name: r.preview.Name, Rehearsal: &result}
	_, err := r.Store.Propose(ctx, store.Command{UpdatePreview: update})
	return err
}
