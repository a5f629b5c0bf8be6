// Package feedback reports to the forge (such as GitHub or GitLab) of each source that enables it.
// Reporter sets commit statuses. Reviewer comments on pull requests, starts and removes their
// previews, and sets the commit statuses of those.
//
// A status presents the record of its commit. The cluster stores which commits lack their final status.
// A leader reads the status of each of them once before it posts, so it posts no duplicates.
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
	statusInterval = 10 * time.Second // poll interval while a status waits for more than a change of the store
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

// A Reporter sets the commit status of each commit that a source has read.
type Reporter struct{ Config }

// New returns a Reporter.
func New(config Config) *Reporter {
	if config.Client == nil {
		config.Client = http.DefaultTransport
	}
	return &Reporter{config}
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
	repository.Client, repository.Name = c.Client, statusName(source, source.Statuses.Suffix)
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
