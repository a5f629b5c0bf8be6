// Package feedback reports to the forge (such as GitHub or GitLab) of each source that enables it.
// Reporter sets commit statuses. Reviewer comments on pull requests, and starts and removes their
// previews.
//
// Commit statuses are not stored in the cluster. Instead, the leader reads each commit's status
// from the forge once, so a new leader does not post duplicates.
package feedback

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/internal/githubapp"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/internal/util/netutil/retryafter"
	"github.com/gitswarm/gitswarm/manager/forge"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	debounceDelay  = time.Second      // store changes within this window are handled together
	statusInterval = 10 * time.Second // poll interval during a rollout; some outcomes depend only on time
	forgeBackoff   = time.Minute      // after a failed request
)

// Config holds the dependencies of a Reporter or Reviewer.
type Config struct {
	Store   *store.Store      // required
	Blobs   Blobs             // required
	Commits Commits           // required
	Secrets Secrets           // required
	Client  http.RoundTripper // optional
	Log     *slog.Logger      // required
}

// Blobs reads encrypted credentials and secrets.
type Blobs interface {
	Get(context.Context, swarm.Digest) ([]byte, error)
}

// Commits reads commits that have been fetched from a source.
type Commits interface {
	Commit(swarm.Source, swarm.Revision) (*gitsync.Commit, error)
}

// Secrets looks up external secrets.
type Secrets interface {
	External(ctx context.Context, kind swarm.FileKind, name string) (swarm.Digest, error)
}

// A Reporter sets the commit status of each source's head commit.
type Reporter struct{ Config }

// New returns a Reporter.
func New(config Config) *Reporter {
	if config.Client == nil {
		config.Client = http.DefaultTransport
	}
	return &Reporter{config}
}

// A report tracks the status reported for a source's head commit.
type report struct {
	head      swarm.Revision
	unread    bool                  // config has not been read yet
	warned    bool                  // a failure to read it was logged
	config    *gitsync.CommitStatus // nil if the repository does not enable commit statuses
	synced    bool                  // reported matches the status on the forge
	reported  forge.CommitState
	retryAt   time.Time // earliest next attempt after a failure
	rateLimit backoff
}

// Lead reports commit statuses until ctx is canceled.
func (r *Reporter) Lead(ctx context.Context, contents func(context.Context, swarm.Digest) (*swarm.Stack, error)) error {
	reports := make(map[swarm.SourceID]*report)
	reconcile := func(ctx context.Context, _ controller.Request) (requeueAt time.Time, _ error) {
		inProgress := false
		for _, source := range r.Store.View().Sources() {
			controller.Step(ctx, 0)
			rep := reports[source.ID]
			if rep == nil || rep.head != source.Status.Head {
				r.supersede(ctx, source, rep)
				rep = newReport(source, rep)
				reports[source.ID] = rep
			}
			if rep.unread {
				r.readConfig(source, rep)
			}
			switch {
			case rep.unread:
				inProgress = true
			case rep.config == nil:
				r.recordError(ctx, source, nil)
			case rep.reported.State != forge.Success:
				inProgress = true
				r.updateStatus(ctx, source, rep, contents)
			}
		}
		if inProgress {
			requeueAt = r.Store.Now().Add(statusInterval)
		}
		return requeueAt, nil
	}
	return controller.Run(ctx, r.Log, controller.Controller{Name: "commit-statuses", Store: r.Store, Debounce: debounceDelay, Reconcile: reconcile})
}

// newReport starts a report for the source's head commit. The rate limit backoff carries over from
// the previous report.
func newReport(source swarm.Source, previous *report) *report {
	rep := &report{head: source.Status.Head, unread: source.Status.Head != ""}
	if previous != nil {
		rep.rateLimit = previous.rateLimit
	}
	return rep
}

// readConfig reads the head commit's commit_status setting. The commit stays unread if it cannot be
// opened, which is normal on a new leader that has not fetched it yet.
func (r *Reporter) readConfig(source swarm.Source, rep *report) {
	commit, err := r.Commits.Commit(source, rep.head)
	if err == nil {
		rep.unread, rep.warned = false, false
		rep.config, err = gitsync.FindCommitStatus(commit.Tree, gitsync.Search{Path: source.Path, Rule: source.Discovery})
	}
	if err != nil && !rep.warned {
		rep.warned = true
		r.Log.Warn("cannot read commit_status setting", "source", source.ID, "revision", rep.head, "err", err)
	}
}

// supersede updates the status of a commit that is still pending when a newer commit arrives. The
// new description names the commit that superseded it.
func (r *Reporter) supersede(ctx context.Context, source swarm.Source, rep *report) {
	if rep == nil || rep.reported.State != forge.Pending || time.Now().Before(rep.rateLimit.until) {
		return
	}
	superseded := forge.CommitState{State: forge.Pending, Text: "superseded by " + source.Status.Head.Short()}
	err := r.set(ctx, source, rep, superseded)
	rep.rateLimit.observeRateLimit(err, time.Now())
	if err != nil {
		r.Log.Warn("failed to report commit status", "source", source.ID, "revision", rep.head, "err", err)
	}
}

// updateStatus sets the commit's status on the forge if its outcome has changed.
func (r *Reporter) updateStatus(ctx context.Context, source swarm.Source, rep *report, contents func(context.Context, swarm.Digest) (*swarm.Stack, error)) {
	if time.Now().Before(rep.retryAt) || time.Now().Before(rep.rateLimit.until) {
		return
	}
	state := Outcome(r.snapshot(ctx, source, contents), rep.head.Commit(), rep.config.Reasons)
	if rep.synced && state == rep.reported {
		return
	}
	err := r.set(ctx, source, rep, state)
	r.recordError(ctx, source, err)
	if ctx.Err() != nil {
		return
	}
	if busy := rep.rateLimit.observeRateLimit(err, time.Now()); err == nil {
		return
	} else if !busy {
		rep.retryAt = time.Now().Add(forgeBackoff)
	}
	r.Log.Warn("failed to report commit status; will retry", "source", source.ID, "revision", rep.head, "err", err)
}

// recordError saves the reason why commit statuses cannot be posted in the source's status. A nil
// error clears the reason. Rate limiting is not recorded as an error.
func (r *Reporter) recordError(ctx context.Context, source swarm.Source, reportErr error) {
	reason := ""
	if _, busy := errors.AsType[*retryafter.BusyError](reportErr); reportErr != nil && !busy {
		reason = reportErr.Error()
	}
	if reason == source.Unreported || ctx.Err() != nil || !r.Store.Speaks(store.ReviewsLevel) {
		return
	}
	if _, err := r.Store.Propose(ctx, store.Command{NoteForge: &store.NoteForge{Source: source.ID, Unreported: &reason}}); err != nil && ctx.Err() == nil {
		r.Log.Warn("failed to record forge error", "source", source.ID, "err", err)
	}
}

func (r *Reporter) set(ctx context.Context, source swarm.Source, rep *report, state forge.CommitState) error {
	repository, err := r.repository(ctx, source, "commit_status", rep.config.Forge, rep.config.Token)
	if err != nil {
		return err
	}
	if !rep.synced {
		if rep.reported, err = repository.Status(ctx, rep.head.Commit()); err != nil {
			return err
		}
		rep.synced = true
	}
	if state == rep.reported || rep.reported.State == forge.Success {
		return nil
	}
	if err := repository.Set(ctx, rep.head.Commit(), state); err != nil {
		rep.synced = false // the write may have succeeded even though the response was lost
		return err
	}
	rep.reported = state
	return nil
}

// repository returns a forge client for the source. The kind argument is the forge type, and secret
// names the secret that holds the API token. Both come from a section of gitswarm.yaml, and key is
// that section's name.
func (c Config) repository(ctx context.Context, source swarm.Source, key, kind, secret string) (*forge.Repository, error) {
	web, err := gitsync.WebAddress(source.URL)
	if err != nil {
		return nil, err
	}
	repository, err := forge.At(web, kind)
	if err != nil {
		return nil, err
	}
	repository.Client, repository.Name = c.Client, "gitswarm"
	if source.Environment != "" {
		repository.Name += "/" + source.Environment
	}
	repository.Token, err = c.token(ctx, source, web, key, secret)
	return repository, err
}

// token returns the forge API token. It reads the token from the named external secret. If no
// secret is named, it uses the source's git password or GitHub App.
func (c Config) token(ctx context.Context, source swarm.Source, web *url.URL, key, secret string) (string, error) {
	if secret != "" {
		digest, err := c.Secrets.External(ctx, swarm.FileSecret, secret)
		if err != nil {
			return "", fmt.Errorf("read secret %s: %w", secret, err)
		}
		data, err := c.Blobs.Get(ctx, digest)
		return strings.TrimSpace(string(data)), err
	}
	var credential swarm.Credential
	if source.Credential != "" {
		data, err := c.Blobs.Get(ctx, source.Credential)
		if err != nil {
			return "", fmt.Errorf("read the source's credential: %w", err)
		}
		if err := codec.Decode(data, &credential); err != nil {
			return "", err
		}
	}
	credential, err := githubapp.Resolve(ctx, c.Client, web, credential)
	if err != nil {
		return "", err
	}
	if credential.Password == "" {
		return "", errors.New("source has no API token: run `gitswarm secret set forge-token` and add `token: forge-token` under " + key)
	}
	return credential.Password, nil
}

// snapshot returns the current state of the source's stacks.
func (r *Reporter) snapshot(ctx context.Context, source swarm.Source, contents func(context.Context, swarm.Digest) (*swarm.Stack, error)) status.Snapshot {
	view := r.Store.View()
	source, _ = view.Source(source.ID)
	var records []swarm.StackRecord
	var names []swarm.StackName
	for record := range view.EachStack() {
		if record.Source == source.ID {
			records, names = append(records, *record), append(names, record.Name)
		}
	}
	snap := status.Read(view, view.Now(), func(digest swarm.Digest) (*swarm.Stack, error) { return contents(ctx, digest) }, names...)
	snap.Sources, snap.Stacks = []swarm.Source{source}, records
	return snap
}
