package sources

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// SetSource changes how a repository is watched. What the change takes away
// waits for an approval, as with any commit.
func (s *Sources) SetSource(ctx context.Context, id swarm.SourceID, change control.SourceChange, by string) error {
	view := s.config.Store.View()
	source, found := view.Source(id)
	if !found {
		return fmt.Errorf("set source %s: %w", id, ErrNotWatched)
	}
	set := changedSource(source, change)
	for _, other := range view.Sources() {
		if other.ID != id && other.URL == set.URL && other.Branch == set.Branch && other.Path == set.Path && selects(other, set.Environment) {
			return fmt.Errorf("set source %s: source %s already watches the same repository", id, other.ID)
		}
	}
	if set.Discovery != swarm.DiscoverFirstLevel && !s.config.Store.Speaks(store.InputsLevel) {
		return fmt.Errorf("set source %s: a manager runs an older build that does not support this discovery rule; upgrade it first", id)
	}
	if change.Credential != (control.CredentialChange{}) {
		credential, err := Credential(ctx, s.config.Blobs, source.Credential)
		if err != nil {
			return fmt.Errorf("set source %s: %w", id, err)
		}
		credential = changedCredential(credential, change.Credential)
		if err := s.checkGitHubApp(credential); err != nil {
			return fmt.Errorf("set source %s: %w", id, err)
		}
		data, err := codec.Encode(credential)
		if err != nil {
			return err
		}
		if set.Credential, err = s.config.Blobs.PutSecret(ctx, data); err != nil {
			return fmt.Errorf("set source %s: store credential: %w", id, err)
		}
	}
	if err := s.propose(ctx, store.Command{By: by, PutSource: &set}); err != nil {
		return err
	}
	return s.awaitWatch(ctx, id)
}

// awaitWatch waits until a source is watched as it is set now: what the watch
// before it answers is of no interest.
func (s *Sources) awaitWatch(ctx context.Context, id swarm.SourceID) error {
	again := time.NewTicker(10 * time.Millisecond)
	defer again.Stop()
	for !s.watches.isUpToDate(id) {
		select {
		case <-again.C:
		case <-ctx.Done():
			return fmt.Errorf("set source %s: the change is saved but has not taken effect yet: %w", id, ctx.Err())
		}
	}
	return nil
}

func changedSource(source swarm.Source, change control.SourceChange) swarm.Source {
	source.Status = swarm.SourceStatus{} // gitsync's own
	replace(&source.Branch, change.Branch)
	replace(&source.Path, change.Path)
	replace(&source.Environment, change.Environment)
	replace(&source.Poll, change.Poll)
	replace(&source.Discovery, change.Discovery)
	return source
}

func replace[T any](old, given *T) {
	if given != nil {
		*old = *given
	}
}

// changedCredential replaces what is given. Who gives a key opens the repository
// by it from now on, and no longer by a password.
func changedCredential(old swarm.Credential, change control.CredentialChange) swarm.Credential {
	old.Username = cmp.Or(change.Username, old.Username)
	if change.Password != "" {
		old.Password, old.SSHKey = change.Password, nil
		old.GitHubAppID, old.GitHubAppKey = "", nil
	}
	old.GitHubAppID = cmp.Or(change.GitHubAppID, old.GitHubAppID)
	if change.GitHubAppKey != "" {
		old.GitHubAppKey = []byte(change.GitHubAppKey)
		if len(old.SSHKey) == 0 { // otherwise the password is the key's passphrase
			old.Password = change.Password
		}
	}
	if change.SSHKey != "" {
		old.Password, old.SSHKey = "", []byte(change.SSHKey)
	}
	if change.KnownHosts != "" {
		old.KnownHosts = []byte(change.KnownHosts)
	}
	return old
}
