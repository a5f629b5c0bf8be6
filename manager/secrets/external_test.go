package secrets

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// vault is a Provider whose reads take one second.
type vault struct {
	values map[string]string // by "kind name"
	err    error
	reads  int
}

func (v *vault) Read(_ context.Context, kind swarm.FileKind, name string) ([]byte, error) {
	v.reads++
	time.Sleep(time.Second)
	value, ok := v.values[string(kind)+" "+name]
	if !ok {
		return nil, errors.New("no such entry")
	}
	return []byte(value), v.err
}

func (f *fixture) useVault() *vault {
	v := &vault{values: map[string]string{"secret db": "v1", "config db": "port", "secret api": "token"}}
	f.Elsewhere = v
	return v
}

// inUse declares which versions of secrets the stacks use, as pairs of name and value.
func (f *fixture) inUse(pairs ...string) {
	var used []store.ExternalSecret
	for i := 0; i < len(pairs); i += 2 {
		digest, err := f.blobs.PutSecret(f.Context(), []byte(pairs[i+1]))
		must(f.T, err)
		used = append(used, store.ExternalSecret{Kind: swarm.FileSecret, Name: pairs[i], Content: digest})
	}
	f.Used = func(context.Context) ([]store.ExternalSecret, error) { return used, nil }
}

func TestProviderValuesAreCachedForOneMinute(t *testing.T) {
	withFixture(t, func(f *fixture) {
		v := f.useVault()
		f.want("secret", f.value(swarm.FileSecret, "db"), "v1")
		f.want("config of the same name", f.value(swarm.FileConfig, "db"), "port")
		f.want("other secret", f.value(swarm.FileSecret, "api"), "token")
		v.values["secret db"] = "v2"
		time.Sleep(57 * time.Second)
		f.want("secret after 59s", f.value(swarm.FileSecret, "db"), "v1")
		time.Sleep(time.Second)
		f.want("secret after 60s", f.value(swarm.FileSecret, "db"), "v2")
		f.want("reads", v.reads, 4)
	})
}

func TestOperatorValueOverridesProvider(t *testing.T) {
	withFixture(t, func(f *fixture) {
		v := f.useVault()
		must(f.T, f.SetSecret(f.Context(), swarm.FileSecret, "db", []byte("mine"), "ana"))
		f.inUse("db", "mine")
		changed, err := f.RefreshSecrets(f.Context(), "ben")
		must(f.T, err)
		f.want("changed", len(changed), 0)
		f.want("secret", f.value(swarm.FileSecret, "db"), "mine")
		f.want("reads", v.reads, 0)
	})
}

func TestFailuresAreNotCached(t *testing.T) {
	withFixture(t, func(f *fixture) {
		v := f.useVault()
		v.err = errInjected
		_, err := f.External(f.Context(), swarm.FileSecret, "db")
		wantError(f.T, err, "injected")
		v.err, f.Blobs = nil, brokenBlobs{}
		_, err = f.External(f.Context(), swarm.FileSecret, "db")
		wantError(f.T, err, "injected")
		f.Blobs = f.blobs
		f.want("secret", f.value(swarm.FileSecret, "db"), "v1")
	})
}

func TestProviderIsNotCalledForOneMinuteAfterTimeout(t *testing.T) {
	withFixture(t, func(f *fixture) {
		v := f.useVault()
		f.value(swarm.FileConfig, "db")
		v.err = context.DeadlineExceeded
		_, err := f.External(f.Context(), swarm.FileSecret, "db")
		wantError(f.T, err, "deadline exceeded")
		v.err = nil
		f.want("cached config", f.value(swarm.FileConfig, "db"), "port")
		time.Sleep(59 * time.Second)
		_, err = f.External(f.Context(), swarm.FileSecret, "api")
		wantError(f.T, err, "deadline exceeded")
		f.want("reads", v.reads, 2)
		time.Sleep(time.Second)
		f.want("secret", f.value(swarm.FileSecret, "api"), "token")
	})
}

func TestRefreshBypassesCacheAndRollsOutOnlyChanges(t *testing.T) {
	withFixture(t, func(f *fixture) {
		v := f.useVault()
		f.value(swarm.FileSecret, "db")
		must(f.T, f.SetSecret(f.Context(), swarm.FileSecret, "manual", []byte("mine"), "ben"))
		v.values["secret db"], v.reads, f.rolledOut = "v2", 0, nil
		f.inUse("manual", "mine", "gone", "x", "api", "token", "db", "v0", "db", "v1")
		changed, err := f.RefreshSecrets(f.Context(), "ana")
		wantError(f.T, err, "refresh secret gone: no such entry")
		f.want("changed", changed, []string{"db"})
		f.want("rollouts", f.rolledOut, []string{"secret db=v2 by ana", "secret db=v2 by ana"})
		f.want("reads", v.reads, 3)
	})
}

func TestRefreshReportsEveryFailure(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.Used = func(context.Context) ([]store.ExternalSecret, error) { return nil, errInjected }
		_, err := f.RefreshSecrets(f.Context(), "ana")
		f.want("error without a provider", err, nil)
		f.useVault()
		_, err = f.RefreshSecrets(f.Context(), "ana")
		wantError(f.T, err, "injected")

		f.inUse("db", "v0")
		f.Changed = func(context.Context, store.ExternalSecret, string) error { return errInjected }
		_, err = f.RefreshSecrets(f.Context(), "ana")
		wantError(f.T, err, "refresh secret db: injected")
	})
}

func TestSigningKeyCanBeSetButNotUsed(t *testing.T) {
	withFixture(t, func(f *fixture) {
		must(f.T, f.SetSecret(f.Context(), swarm.FileSecret, "gitswarm-signing-key", []byte("key"), "ana"))
		_, err := f.External(f.Context(), swarm.FileSecret, "gitswarm-signing-key")
		f.want("refused", err != nil, true)
	})
}
