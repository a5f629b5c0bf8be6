package secrets

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/gitsync/sops"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Keys returns the age keys of an environment, newest first, or the cluster's keys if environment
// is empty. It generates a key on first use.
func (k *Keyholder) Keys(ctx context.Context, environment string) ([]store.AgeKey, error) {
	if keys := keysOf(k.Store.View(), environment); len(keys) > 0 {
		return keys, nil
	}
	k.keysMu.Lock()
	defer k.keysMu.Unlock()
	if keys := keysOf(k.Store.View(), environment); len(keys) > 0 {
		return keys, nil // created by a concurrent call
	}
	if err := k.add(ctx, environment, ""); err != nil {
		return nil, err
	}
	return keysOf(k.Store.View(), environment), nil
}

func keysOf(view *store.View, environment string) []store.AgeKey {
	return slices.DeleteFunc(view.AgeKeys(), func(key store.AgeKey) bool { return key.Environment != environment })
}

func parseKeys(kept []store.AgeKey) ([]sops.Key, error) {
	var keys []sops.Key
	for _, ageKey := range kept {
		key, err := sops.ParseKey(ageKey.Secret)
		if err != nil {
			return nil, fmt.Errorf("parse key for %s: %w", ageKey.Recipient, err)
		}
		keys = append(keys, key)
	}
	return keys, nil
}

func (k *Keyholder) add(ctx context.Context, environment, by string) error {
	key, err := sops.NewKey()
	if err == nil {
		_, err = k.Store.Propose(ctx, store.Command{By: by, PutAgeKey: &store.AgeKey{
			Recipient: key.Recipient(), Secret: key.Secret(), Environment: environment,
		}})
	}
	if err != nil {
		return fmt.Errorf("generate age key: %w", err)
	}
	return nil
}

// A Keyring selects the keys that may decrypt a source's files.
type Keyring struct {
	Environment string // that the source selects explicitly; one that the repository names has no key
	ConfinedTo  string // the source's environment, if it may not use the cluster's keys
}

// Open decrypts a file. If the file's author can fix the problem, the error is a *gitsync.Unusable.
func (k *Keyholder) Open(ctx context.Context, keys Keyring, name string, data []byte) ([]byte, error) {
	clusters, err := k.Keys(ctx, "")
	if err != nil {
		return nil, err
	}
	var own []store.AgeKey
	if keys.Environment != "" {
		own = keysOf(k.Store.View(), keys.Environment)
	}
	if keys.ConfinedTo == "" {
		return decrypt(append(own, clusters...), name, data)
	}
	plaintext, err := decrypt(own, name, data)
	if err == nil {
		return plaintext, nil
	}
	if _, other := decrypt(clusters, name, data); other != nil {
		return nil, err
	}
	grant := swarm.Grant{Stack: swarm.StackName(keys.ConfinedTo), Rule: swarm.ShareKey}
	return nil, &gitsync.Unusable{Text: fmt.Sprintf("is encrypted for %s only; give %s its own file with `gitswarm secret edit FILE --env %[2]s`, "+
		"or have an admin run `%[3]s`", k.Store.View().Home().Name, keys.ConfinedTo, grant.Command())}
}

// NeedsClusterKey reports whether a source has read a file that only the cluster's keys decrypt. A path that ends
// in a slash stands for all below it. The result is true if the commit is no longer cached.
func (k *Keyholder) NeedsClusterKey(source swarm.Source, paths []string) bool {
	view := k.Store.View()
	commit, err := k.Commits.Commit(source, source.Status.Head)
	if err != nil {
		return len(keysOf(view, "")) > 0
	}
	files, err := encryptedFiles(commit.Tree)
	return err != nil || slices.ContainsFunc(files, func(file encryptedFile) bool {
		read := slices.ContainsFunc(paths, func(p string) bool {
			return p == file.name || p == "/" || strings.HasSuffix(p, "/") && strings.HasPrefix(file.name, p)
		})
		_, withOwn := decrypt(keysOf(view, source.Environment), file.name, file.data)
		_, withClusters := decrypt(keysOf(view, ""), file.name, file.data)
		return read && withClusters == nil && (withOwn != nil || source.Environment == "")
	})
}

// OpenWith decrypts a file with the keys of one environment alone.
func (k *Keyholder) OpenWith(_ context.Context, environment, name string, data []byte) ([]byte, error) {
	return decrypt(keysOf(k.Store.View(), environment), name, data)
}

func decrypt(kept []store.AgeKey, name string, data []byte) ([]byte, error) {
	keys, err := parseKeys(kept)
	if err != nil {
		return nil, err
	}
	opened, err := sops.Decrypt(name, data, keys...)
	if err != nil {
		return nil, &gitsync.Unusable{Text: err.Error()}
	}
	return opened.Data, nil
}

// previews is the environment whose keys decrypt files for the pull request previews of every
// source.
const previews = "previews"

// Recipients returns the public keys of an environment, newest first. Each older key lists the
// files that still depend on it.
func (k *Keyholder) Recipients(ctx context.Context, environment string) ([]control.Recipient, error) {
	if environment != "" && environment != previews && !slices.ContainsFunc(k.Store.View().Sources(), inEnvironment(environment)) {
		return nil, failure.NotFound("no source has environment "+environment,
			"only a source that selects it explicitly can use its key: gitswarm source set --env "+environment+" --environment "+environment)
	}
	kept, err := k.Keys(ctx, environment)
	if err != nil {
		return nil, err
	}
	needed := map[string][]string{}
	if len(kept) > 1 {
		if needed, err = k.filesByKey(kept); err != nil {
			return nil, err
		}
	}
	var recipients []control.Recipient
	for i, kept := range kept {
		recipient := control.Recipient{Recipient: kept.Recipient, Created: kept.Created, Environment: environment}
		if i > 0 {
			recipient.Files = needed[kept.Recipient]
		}
		recipients = append(recipients, recipient)
	}
	return recipients, nil
}

// RotateRecipient generates a new key, which becomes the recipient for newly encrypted files.
func (k *Keyholder) RotateRecipient(ctx context.Context, environment, by string) ([]control.Recipient, error) {
	if _, err := k.Recipients(ctx, environment); err != nil {
		return nil, err
	}
	k.keysMu.Lock()
	err := k.add(ctx, environment, by)
	k.keysMu.Unlock()
	if err != nil {
		return nil, err
	}
	return k.Recipients(ctx, environment)
}

func inEnvironment(environment string) func(swarm.Source) bool {
	return func(source swarm.Source) bool { return source.Environment == environment }
}

// oldKeyRetention is the minimum time that a replaced key is kept, because an unmerged branch may
// have files encrypted for it.
const oldKeyRetention = 7 * 24 * time.Hour

// Tidy deletes replaced keys that no file needs any longer. The newest key of an environment is
// always kept, even if no source uses that environment.
func (k *Keyholder) Tidy(ctx context.Context) error {
	seen := map[string]bool{}
	for _, key := range k.Store.View().AgeKeys() {
		environment := key.Environment
		if seen[environment] || environment != "" && !slices.ContainsFunc(k.Store.View().Sources(), inEnvironment(environment)) {
			continue
		}
		seen[environment] = true
		if err := k.pruneKeys(ctx, environment); err != nil {
			return err
		}
	}
	return nil
}

func (k *Keyholder) pruneKeys(ctx context.Context, environment string) error {
	if len(keysOf(k.Store.View(), environment)) < 2 {
		return nil
	}
	recipients, err := k.Recipients(ctx, environment)
	if err != nil {
		return err
	}
	for i := 1; i < len(recipients); i++ {
		old, replaced := recipients[i], recipients[i-1].Created
		if len(old.Files) > 0 || k.Store.Now().Sub(replaced) < oldKeyRetention {
			continue
		}
		if _, err := k.Store.Propose(ctx, store.Command{DropAgeKey: &old.Recipient}); err != nil {
			return fmt.Errorf("delete old key %s: %w", old.Recipient, err)
		}
	}
	return nil
}

// filesByKey returns, for each key, the files that still depend on it. A file depends on a key if
// that key can decrypt it and no newer key of the same environment can. An unreadable commit is an
// error, because it might need any key.
func (k *Keyholder) filesByKey(kept []store.AgeKey) (map[string][]string, error) {
	keys, err := parseKeys(kept)
	if err != nil {
		return nil, err
	}
	environment := kept[0].Environment
	needed := map[string][]string{}
	for _, source := range k.Store.View().Sources() {
		if source.Status.Head == "" || environment != "" && environment != previews && source.Environment != environment {
			continue
		}
		commit, err := k.Commits.Commit(source, source.Status.Head)
		if err != nil {
			return nil, fmt.Errorf("find files encrypted for old keys: %w", err)
		}
		encrypted, err := encryptedFiles(commit.Tree)
		if err != nil {
			return nil, fmt.Errorf("find files encrypted for old keys: %w", err)
		}
		for _, file := range encrypted {
			opened, err := sops.Decrypt(file.name, file.data, keys...)
			if err == nil {
				needed[opened.Key] = append(needed[opened.Key], qualifiedName(source, file.name))
			}
		}
	}
	return needed, nil
}

func qualifiedName(source swarm.Source, file string) string { return string(source.ID) + ":" + file }
