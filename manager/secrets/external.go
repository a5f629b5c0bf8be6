package secrets

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/internal/separation"
	"github.com/gitswarm/gitswarm/swarm"
)

// Provider is an external secret provider, such as Vault.
type Provider interface {
	Read(ctx context.Context, kind swarm.FileKind, name string) ([]byte, error)
}

// cacheTTL is how long a value from the provider is cached while commits are rendered. A thousand
// services may reference the same secret.
const cacheTTL = time.Minute

// providerCache holds the latest values read from the provider.
type providerCache struct {
	mu      sync.Mutex // held during provider calls, so that each secret is fetched once
	entries map[string]cacheEntry

	timeoutErr error     // the last timeout error, or nil
	timedOutAt time.Time // when timeoutErr occurred
}

type cacheEntry struct {
	content swarm.Digest
	at      time.Time
}

// External returns the content digest of an external secret or config. A value set by an operator
// takes precedence over the provider. Names come from repositories, so the signing key is refused.
func (k *Keyholder) External(ctx context.Context, kind swarm.FileKind, name string) (swarm.Digest, error) {
	plain, environment := swarm.SplitEnvironment(name)
	if kind == swarm.FileSecret && plain == compose.SigningKeySecret {
		return "", errors.New("reserved for signing the cluster's commits; use a secret with another name")
	}
	if secret, set := k.Store.View().Secret(kind, name); set {
		return secret.Content, nil
	}
	if k.Elsewhere == nil {
		flag := ""
		if kind == swarm.FileConfig {
			flag = "--config "
		}
		if environment != "" {
			grant := swarm.Grant{Stack: swarm.StackName(environment), Rule: separation.FileRule(kind), Value: plain}
			return "", fmt.Errorf("not set for %s; run `gitswarm secret set %s%s --env %[1]s < FILE`, or share that of %[4]s with `%[5]s`",
				environment, flag, plain, k.Store.View().Home().Name, grant.Command())
		}
		return "", fmt.Errorf("not set; run `gitswarm secret set %s%s < FILE`", flag, name)
	}
	return k.fetch(ctx, kind, name, cacheTTL)
}

// fetch reads a secret from the provider, unless the cached value is newer than maxAge.
func (k *Keyholder) fetch(ctx context.Context, kind swarm.FileKind, name string, maxAge time.Duration) (swarm.Digest, error) {
	k.cache.mu.Lock()
	defer k.cache.mu.Unlock()
	key := string(kind) + "/" + name
	if entry, cached := k.cache.entries[key]; cached && time.Since(entry.at) < maxAge {
		return entry.content, nil
	}
	if k.cache.timeoutErr != nil && time.Since(k.cache.timedOutAt) < cacheTTL {
		return "", k.cache.timeoutErr // fail fast; otherwise each source's commits would wait for the same timeout again
	}
	data, err := k.Elsewhere.Read(ctx, kind, name)
	if errors.Is(err, context.DeadlineExceeded) {
		k.cache.timeoutErr, k.cache.timedOutAt = err, time.Now()
	}
	if err != nil {
		return "", err
	}
	content, err := k.Blobs.PutSecret(ctx, data)
	if err != nil {
		return "", err
	}
	if k.cache.entries == nil {
		k.cache.entries = make(map[string]cacheEntry)
	}
	k.cache.entries[key] = cacheEntry{content, time.Now()}
	return content, nil
}

// RefreshSecrets re-reads from the provider every secret and config that stacks use, and rolls out
// those that changed. It returns their names.
func (k *Keyholder) RefreshSecrets(ctx context.Context, by string) (changed []string, err error) {
	if k.Elsewhere == nil {
		return nil, nil
	}
	used, err := k.Used(ctx)
	if err != nil {
		return nil, err
	}
	began := time.Now()
	var errs []error
	for _, secret := range used {
		if _, set := k.Store.View().Secret(secret.Kind, secret.Name); set {
			continue
		}
		content, err := k.fetch(ctx, secret.Kind, secret.Name, time.Since(began))
		if err == nil && content != secret.Content {
			secret.Content = content
			if !slices.Contains(changed, secret.Name) {
				changed = append(changed, secret.Name)
			}
			err = k.Changed(ctx, secret, by)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("refresh %s %s: %w", secret.Kind, secret.Name, err))
		}
	}
	return changed, errors.Join(errs...)
}
