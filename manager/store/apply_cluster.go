package store

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// putCluster writes what all nodes share. It must have been made from the row
// as it is; the first one makes the row.
func (ch *change) putCluster(next swarm.Cluster) error {
	old, known := get[swarm.Cluster](ch.txn, tableCluster, tableCluster)
	if next.Version != old.Version {
		return fmt.Errorf("put cluster: current version is %d, got %d: %w", old.Version, next.Version, ErrStale)
	}
	if ch.meta.Cluster == "" {
		ch.meta.Cluster = next.ID
	}
	next.ID, next.Version = ch.meta.Cluster, ch.index
	put(ch.txn, tableCluster, next)
	ch.marks.everything = true
	if known {
		ch.recordAccessChanges(old.Settings, next.Settings)
		ch.recordKVLimits(old.Settings.KV, next.Settings.KV)
		old.Settings.Grants, old.Settings.API = next.Settings.Grants, next.Settings.API // recorded above
		old.Settings.KV, old.Settings.Home, old.Settings.Revoked = next.Settings.KV, next.Settings.Home, next.Settings.Revoked
		for _, text := range clusterChanges(old, next) {
			ch.event(swarm.Event{Kind: "cluster", Text: text + ch.byWhom()})
		}
	}
	return nil
}

// clusterChanges says what is different, without a word of any secret.
func clusterChanges(old, next swarm.Cluster) []string {
	var said []string
	say := func(text string, changed bool) {
		if changed {
			said = append(said, text)
		}
	}
	say("cluster settings were changed", !reflect.DeepEqual(old.Settings, next.Settings))
	say("this cluster was superseded by a restored copy (epoch "+string(next.SupersededBy)+")", old.SupersededBy == "" && next.SupersededBy != "")
	say("this cluster took its backup targets back (epoch "+string(next.Epoch)+")", old.Epoch != next.Epoch)
	say("the join token for workers was changed", old.Tokens.Worker != next.Tokens.Worker)
	say("the join token for managers was changed", old.Tokens.Manager != next.Tokens.Manager)
	say("the certificate authority was changed", !bytes.Equal(old.Authority.Certificate, next.Authority.Certificate))
	say("key rotation for encrypted networks was requested", old.KeyEdition != next.KeyEdition)
	say("the trusted roots were changed", bytes.Equal(old.Authority.Certificate, next.Authority.Certificate) && !bytes.Equal(old.Authority.Trust, next.Authority.Trust))
	switch {
	case len(old.UnlockKey) == 0 && len(next.UnlockKey) > 0:
		say("autolock was turned on", true)
	case len(old.UnlockKey) > 0 && len(next.UnlockKey) == 0:
		say("autolock was turned off", true)
	default:
		say("the unlock key was changed", !bytes.Equal(old.UnlockKey, next.UnlockKey))
	}
	return said
}

// putToken writes a user's token. An id is given once; the same token again
// changes nothing.
func (ch *change) putToken(token swarm.UserToken) error {
	switch {
	case token.ID == "" || (len(token.Hash) == 0) != token.Secretless() || token.Jobs != nil && token.People != nil:
		return errors.New("put token: an id and exactly one of hash, jobs and people are required")
	case !slices.Contains([]swarm.UserRole{swarm.UserViewer, swarm.UserCI, swarm.UserOperator, swarm.UserAdmin}, token.Role):
		return fmt.Errorf("put token: invalid role %q: must be viewer, ci, operator or admin", token.Role)
	}
	if old, known := get[swarm.UserToken](ch.txn, tableTokens, token.ID); known {
		if !bytes.Equal(old.Hash, token.Hash) {
			return fmt.Errorf("put token %s: id is already in use: %w", token.ID, ErrStale)
		}
		noted, err := withRepository(old, token)
		if err == nil {
			put(ch.txn, tableTokens, noted)
		}
		return err
	}
	if token.Jobs != nil && token.Jobs.RepositoryID != "" {
		return fmt.Errorf("put token %s: the token was revoked concurrently: %w", token.ID, ErrNotFound)
	}
	if token.Created.IsZero() {
		token.Created = ch.now
	}
	ch.markPreviews()
	put(ch.txn, tableTokens, token)
	ch.event(swarm.Event{Kind: "operator", Text: "token " + token.ID + " (" + string(token.Role) + ") was made" + forWhom(token) + ch.byWhom()})
	return nil
}

// withRepository is a token with the id that the forge gives its repository. That is noted
// once: another repository may get the name.
func withRepository(old, now swarm.UserToken) (swarm.UserToken, error) {
	if old.Jobs == nil || now.Jobs == nil || now.Jobs.RepositoryID == "" || now.Jobs.RepositoryID == old.Jobs.RepositoryID {
		return old, nil
	}
	if old.Jobs.RepositoryID != "" {
		return old, fmt.Errorf("put token %s: the token belongs to another repository: %w", old.ID, ErrStale)
	}
	jobs := *old.Jobs
	jobs.RepositoryID = now.Jobs.RepositoryID
	old.Jobs = &jobs
	return old, nil
}

// dropToken forgets a user's token.
func (ch *change) dropToken(id string) error {
	token, known := get[swarm.UserToken](ch.txn, tableTokens, id)
	if !known {
		return fmt.Errorf("revoke token %q: %w: run `gitswarm user ls` to list tokens", id, ErrNotFound)
	}
	remove(ch.txn, tableTokens, token)
	ch.markPreviews()
	ch.event(swarm.Event{Kind: "operator", Text: "token " + id + " was revoked" + forWhom(token) + ch.byWhom()})
	return nil
}

// forWhom is " for ana".
func forWhom(token swarm.UserToken) string {
	if token.Name == "" {
		return ""
	}
	return " for " + token.Name
}
