// Package sources polls the cluster's git repositories and implements the commands that add,
// change, sync and remove them. It forwards fetch reports to the leader and does not read commits
// itself.
package sources

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/manager/blobs"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// ErrNotWatched is wrapped by errors about a source that does not exist.
var ErrNotWatched = errors.New("source not found; see `gitswarm source ls`")

// Config holds the dependencies of Sources and Watches.
type Config struct {
	Store     *store.Store         // required
	Blobs     *blobs.Blobs         // required
	Syncer    *gitsync.Syncer      // required
	Announced func(swarm.SourceID) // optional; called when a git server's webhook announces a source
}

// Sources applies operators' changes to the cluster's git sources.
type Sources struct {
	config  Config
	watches *Watches
}

// New returns the Sources of a cluster and the Watches that poll them.
func New(config Config) (*Sources, *Watches) {
	watches := newWatches(config)
	return &Sources{config, watches}, watches
}

func (s *Sources) propose(ctx context.Context, command store.Command) error {
	_, err := s.config.Store.Propose(ctx, command)
	return err
}

// now returns the wall clock time in UTC, as stored in the Raft log.
func now() time.Time { return time.Now().UTC() }

// AddSource adds a repository to watch.
func (s *Sources) AddSource(ctx context.Context, added control.NewSource, by string) (swarm.SourceID, error) {
	for _, source := range s.config.Store.View().Sources() {
		if source.URL == added.URL && source.Branch == added.Branch && source.Path == added.Path &&
			selects(source, added.Environment) {
			return "", fmt.Errorf("add source %s: source %s already watches this repository", added.URL, source.ID)
		}
	}
	source := swarm.Source{
		ID: newSourceID(), URL: added.URL, Branch: added.Branch, Path: added.Path, Environment: added.Environment,
		Poll: added.Poll, Approved: added.Approved, Created: now(),
	}
	if s.config.Store.Speaks(store.InputsLevel) {
		source.Discovery = swarm.DiscoverAll
	}
	if s.config.Store.Speaks(swarm.DefaultsLevel) {
		source.Separated = source.ScopeName()
	}
	if added.CredentialFrom != "" {
		from, _ := s.config.Store.View().Source(added.CredentialFrom)
		if from.URL != added.URL { // a credential is sent only to the repository that it was stored for
			return "", fmt.Errorf("add source %s: source %s does not watch this repository; pass a credential", added.URL, added.CredentialFrom)
		}
		source.Credential = from.Credential
	}
	credential := added.Credential
	if err := s.checkGitHubApp(credential); err != nil {
		return "", fmt.Errorf("add source %s: %w", added.URL, err)
	}
	if credential.Password != "" || credential.GitHubAppID != "" || len(credential.SSHKey) > 0 || len(credential.KnownHosts) > 0 {
		data, err := codec.Encode(credential)
		if err != nil {
			return "", err
		}
		if source.Credential, err = s.config.Blobs.PutSecret(ctx, data); err != nil {
			return "", fmt.Errorf("add source %s: store credential: %w", added.URL, err)
		}
	}
	return source.ID, s.propose(ctx, store.Command{By: by, PutSource: &source})
}

// selects reports whether a source is configured with the environment or has inferred it.
func selects(source swarm.Source, environment string) bool {
	return source.Environment == environment || source.EnvironmentName() == environment
}

func newSourceID() swarm.SourceID {
	var buf [4]byte
	_, _ = rand.Read(buf[:]) // crypto/rand.Read never returns an error
	return swarm.SourceID("src-" + hex.EncodeToString(buf[:]))
}

// RemoveSource stops watching a repository. Its stacks keep running unchanged. Commits that were
// not accepted are discarded, along with stacks that never had an accepted revision. Calling it
// again completes an interrupted removal.
func (s *Sources) RemoveSource(ctx context.Context, id swarm.SourceID, by string) error {
	_, found := s.config.Store.View().Source(id)
	if !found && len(s.config.Store.View().Unaccepted(id)) == 0 {
		return fmt.Errorf("remove source %s: %w", id, ErrNotWatched)
	}
	if found {
		if err := s.propose(ctx, store.Command{By: by, RemoveSource: &id}); err != nil {
			return err
		}
	}
	for pending := s.config.Store.View().Unaccepted(id); len(pending) > 0; pending = s.config.Store.View().Unaccepted(id) {
		err := s.config.Store.Admit(ctx, store.Command{By: by, AcceptStacks: &store.AcceptStacks{Stacks: pending}})
		if err != nil && !errors.Is(err, store.ErrStale) { // on ErrStale the leader has just updated one of the stacks; retry
			return err
		}
	}
	return nil
}

// Credential loads the repository credential with the given digest. An empty digest yields the zero
// credential.
func Credential(ctx context.Context, content *blobs.Blobs, digest swarm.Digest) (swarm.Credential, error) {
	var credential swarm.Credential
	if digest == "" {
		return credential, nil
	}
	data, err := content.Get(ctx, digest)
	if err != nil {
		return credential, fmt.Errorf("read source credential: %w", err)
	}
	return credential, codec.Decode(data, &credential)
}
