package secrets

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/manager/blobs"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

var errInjected = errors.New("injected failure")

// fixture is a Keyholder with a real store and real blobs, in virtual time.
type fixture struct {
	*testing.T
	*Keyholder
	blobs     *blobs.Blobs
	commits   map[swarm.SourceID]*gitsync.Commit
	rolledOut []string // calls of Config.Changed
}

func withFixture(t *testing.T, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		keyring, err := seal.Create(filepath.Join(t.TempDir(), "keys"))
		must(t, err)
		state, err := store.Open(store.Config{Dir: t.TempDir(), Node: "m", Keyring: keyring})
		must(t, err)
		t.Cleanup(func() { state.Close() })
		f := &fixture{T: t, commits: make(map[swarm.SourceID]*gitsync.Commit)}
		f.blobs, err = blobs.Open(t.TempDir(), keyring)
		must(t, err)
		t.Cleanup(func() { f.blobs.Close() })
		f.Keyholder = New(Config{Store: state, Blobs: f.blobs, Commits: f, Changed: func(_ context.Context, s store.ExternalSecret, by string) error {
			f.rolledOut = append(f.rolledOut, fmt.Sprintf("%s %s=%.20s by %s", s.Kind, s.Name, f.plaintext(s.Content), by))
			return nil
		}})
		test(f)
	})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got error %v, want one that contains %q", err, text)
	}
}

func (f *fixture) want(what string, got, want any) {
	f.Helper()
	if !reflect.DeepEqual(got, want) {
		f.Errorf("%s = %+v, want %+v", what, got, want)
	}
}

func (f *fixture) do(c store.Command) {
	f.Helper()
	_, err := f.Store.Propose(f.Context(), c)
	must(f.T, err)
}

// skip moves the cluster's clock forward.
func (f *fixture) skip(d time.Duration) {
	f.Helper()
	f.do(store.Command{At: f.Store.Now().Add(d), PutGrants: &store.PutGrants{}})
}

// canceled returns a context with which every proposal fails.
func (f *fixture) canceled() context.Context {
	ctx, cancel := context.WithCancel(f.Context())
	cancel()
	return ctx
}

func (f *fixture) plaintext(digest swarm.Digest) string {
	f.Helper()
	data, err := f.blobs.Get(f.Context(), digest)
	must(f.T, err)
	return string(data)
}

// value returns the current value of an external secret or config.
func (f *fixture) value(kind swarm.FileKind, name string) string {
	f.Helper()
	digest, err := f.External(f.Context(), kind, name)
	must(f.T, err)
	return f.plaintext(digest)
}

type brokenBlobs struct{}

func (brokenBlobs) PutSecret(context.Context, []byte) (swarm.Digest, error) { return "", errInjected }

func TestSetSecretStoresAndRollsOutValue(t *testing.T) {
	withFixture(t, func(f *fixture) {
		must(f.T, f.SetSecret(f.Context(), swarm.FileSecret, "db", []byte("hunter2"), "ana"))
		must(f.T, f.SetSecret(f.Context(), swarm.FileConfig, "db", []byte("port"), "ben"))
		f.want("rollouts", f.rolledOut, []string{"secret db=hunter2 by ana", "config db=port by ben"})
		f.want("secret", f.value(swarm.FileSecret, "db"), "hunter2")
		now := f.Store.View().Now()
		f.want("list", f.Secrets(), []control.Secret{
			{Name: "db", Kind: "config", Bytes: 4, Changed: now, By: "ben"}, {Name: "db", Kind: "secret", Bytes: 7, Changed: now, By: "ana"},
		})
	})
}

func TestRemoveSecretDeletesOnlyThatKind(t *testing.T) {
	withFixture(t, func(f *fixture) {
		must(f.T, f.SetSecret(f.Context(), swarm.FileSecret, "db", []byte("hunter2"), "ana"))
		must(f.T, f.SetSecret(f.Context(), swarm.FileConfig, "db", []byte("port"), "ana"))
		must(f.T, f.RemoveSecret(f.Context(), swarm.FileSecret, "db", "ana"))
		_, err := f.External(f.Context(), swarm.FileSecret, "db")
		wantError(f.T, err, "gitswarm secret set db")
		f.want("config", f.value(swarm.FileConfig, "db"), "port")
		f.want("second removal is ErrNotFound", errors.Is(f.RemoveSecret(f.Context(), swarm.FileSecret, "db", "ana"), store.ErrNotFound), true)

		must(f.T, f.RemoveSecret(f.Context(), swarm.FileConfig, "db", "ana"))
		_, err = f.External(f.Context(), swarm.FileConfig, "db")
		wantError(f.T, err, "gitswarm secret set --config db")
		f.want("rollouts", len(f.rolledOut), 2)
	})
}

func TestSetSecretEnforcesSizeLimit(t *testing.T) {
	withFixture(t, func(f *fixture) {
		for kind, limit := range map[swarm.FileKind]int{swarm.FileSecret: 512_000, swarm.FileConfig: 1_024_000} {
			must(f.T, f.SetSecret(f.Context(), kind, "big", make([]byte, limit), "ana"))
			wantError(f.T, f.SetSecret(f.Context(), kind, "big", make([]byte, limit+1), "ana"), "exceeds the limit")
			f.want("size", len(f.value(kind, "big")), limit)
		}
	})
}

func TestSetSecretReportsEveryFailure(t *testing.T) {
	withFixture(t, func(f *fixture) {
		set := func(name string) error {
			return f.SetSecret(f.Context(), swarm.FileSecret, name, []byte("hunter2"), "ana")
		}
		wantError(f.T, set(""), "required")
		f.Blobs = brokenBlobs{}
		wantError(f.T, set("db"), "injected")
		f.want("secrets and rollouts", len(f.Secrets())+len(f.rolledOut), 0)

		f.Blobs, f.Changed = f.blobs, func(context.Context, store.ExternalSecret, string) error { return errInjected }
		wantError(f.T, set("db"), "injected")
		f.want("value after a failed rollout", f.value(swarm.FileSecret, "db"), "hunter2")
	})
}
