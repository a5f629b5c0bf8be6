// Package secrets manages the cluster's secrets: the age keys that files in git are encrypted for,
// and the values of external secrets and configs, which operators set or an external provider
// supplies. It decrypts files in memory and never writes plaintext to disk. It rolls out rotated
// external secrets to stacks, but does not otherwise render stacks.
package secrets

import (
	"context"
	"fmt"
	"sync"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Blobs stores content encrypted at rest.
type Blobs interface {
	PutSecret(ctx context.Context, data []byte) (swarm.Digest, error)
}

// Commits gives access to the fetched commits of sources.
type Commits interface {
	Commit(source swarm.Source, revision swarm.Revision) (*gitsync.Commit, error)
}

// Config holds the dependencies of a Keyholder.
type Config struct {
	Store   *store.Store // required
	Blobs   Blobs        // required
	Commits Commits      // required

	// Changed rolls out a new value to the stacks that use it. Required.
	Changed func(ctx context.Context, of store.ExternalSecret, by string) error

	Elsewhere Provider // optional provider for external secrets that no operator has set

	// Used returns the external secrets and configs of all stacks, with one entry for each version
	// in use. Required if Elsewhere is set.
	Used func(ctx context.Context) ([]store.ExternalSecret, error)
}

// Keyholder manages the cluster's secrets and keys. It is safe for concurrent use.
type Keyholder struct {
	Config

	keysMu sync.Mutex // serializes key creation
	cache  providerCache
}

// New returns a Keyholder.
func New(config Config) *Keyholder { return &Keyholder{Config: config} }

// limits returns the maximum size in bytes of each kind of file. The same limits apply to files in
// git.
func limits() map[swarm.FileKind]int {
	return map[swarm.FileKind]int{swarm.FileSecret: 500 << 10, swarm.FileConfig: 1000 << 10}
}

// Secrets returns the external secrets and configs that are set, ordered by kind and name.
func (k *Keyholder) Secrets() []control.Secret {
	var secrets []control.Secret
	for _, s := range k.Store.View().Secrets() {
		secrets = append(secrets, control.Secret{Name: s.Name, Kind: string(s.Kind), Bytes: s.Size, Changed: s.Changed, By: s.By})
	}
	return secrets
}

// SetSecret stores the value of an external secret or config and immediately rolls it out to the
// stacks that use it.
func (k *Keyholder) SetSecret(ctx context.Context, kind swarm.FileKind, name string, content []byte, by string) error {
	if limit := limits()[kind]; len(content) > limit {
		return fmt.Errorf("set %s %s: size of %d bytes exceeds the limit of %d; make it smaller or split it", kind, name, len(content), limit)
	}
	digest, err := k.Blobs.PutSecret(ctx, content)
	if err != nil {
		return fmt.Errorf("set %s %s: %w", kind, name, err)
	}
	secret := store.ExternalSecret{Kind: kind, Name: name, Content: digest, Size: len(content)}
	if _, err := k.Store.Propose(ctx, store.Command{By: by, PutSecret: &secret}); err != nil {
		return fmt.Errorf("set %s %s: %w", kind, name, err)
	}
	return k.Changed(ctx, secret, by)
}

// RemoveSecret deletes the value of an external secret or config. Running stacks keep their copy.
func (k *Keyholder) RemoveSecret(ctx context.Context, kind swarm.FileKind, name, by string) error {
	_, err := k.Store.Propose(ctx, store.Command{By: by, DropSecret: &store.ExternalSecret{Kind: kind, Name: name}})
	return err
}
