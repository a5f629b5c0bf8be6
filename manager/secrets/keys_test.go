package secrets

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const week = 7 * 24 * time.Hour

// Commit implements Commits.
func (f *fixture) Commit(source swarm.Source, _ swarm.Revision) (*gitsync.Commit, error) {
	if commit := f.commits[source.ID]; commit != nil {
		return commit, nil
	}
	return nil, errInjected
}

// push adds or updates a source whose latest commit has the given files, and returns the directory
// that holds the commit's objects.
func (f *fixture) push(id swarm.SourceID, environment string, files map[string][]byte) string {
	f.Helper()
	dir := f.TempDir()
	for name, data := range files {
		must(f.T, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		must(f.T, os.WriteFile(filepath.Join(dir, name), data, 0o600))
	}
	commit, err := gitsync.FromDir(dir)
	must(f.T, err)
	f.commits[id] = commit
	f.do(store.Command{PutSource: &swarm.Source{ID: id, Environment: environment}})
	f.do(store.Command{SawSource: &store.SawSource{Source: id, Status: swarm.SourceStatus{Head: swarm.NewRevision("main", "c1")}}})
	return dir
}

func (f *fixture) encrypt(text string, keys ...string) []byte {
	f.Helper()
	recipients, err := age.ParseRecipients(strings.NewReader(strings.Join(keys, "\n")))
	must(f.T, err)
	var out bytes.Buffer
	w, err := age.Encrypt(&out, recipients...)
	must(f.T, err)
	_, err = io.WriteString(w, text)
	must(f.T, errors.Join(err, w.Close()))
	return out.Bytes()
}

// key returns the current public key of an environment.
func (f *fixture) key(environment string) string {
	f.Helper()
	keys, err := f.Keys(f.Context(), environment)
	must(f.T, err)
	return keys[0].Recipient
}

func (f *fixture) rotate(environment string) string {
	f.Helper()
	recipients, err := f.RotateRecipient(f.Context(), environment, "ana")
	must(f.T, err)
	return recipients[0].Recipient
}

// tidy runs Tidy and returns the remaining public keys of an environment, newest first.
func (f *fixture) tidy(environment string) (left []string) {
	f.Helper()
	must(f.T, f.Tidy(f.Context()))
	for _, key := range f.Store.View().AgeKeys() {
		if key.Environment == environment {
			left = append(left, key.Recipient)
		}
	}
	return left
}

func TestKeyIsGeneratedOncePerEnvironment(t *testing.T) {
	withFixture(t, func(f *fixture) {
		cluster, staging := f.key(""), f.key("staging")
		f.want("environments share a key", cluster == staging, false)
		f.want("keys on second use", []string{f.key(""), f.key("staging")}, []string{cluster, staging})
		f.want("stored keys", len(f.Store.View().AgeKeys()), 2)
	})
}

func TestConcurrentCallersShareFirstKey(t *testing.T) {
	withFixture(t, func(f *fixture) {
		const callers = 8
		counts := make(chan int, callers)
		for range callers {
			go func() { keys, _ := f.Keys(f.Context(), ""); counts <- len(keys) }()
		}
		for range callers {
			f.want("keys", <-counts, 1)
		}
	})
}

func TestFileOpensOnlyInItsEnvironment(t *testing.T) {
	withFixture(t, func(f *fixture) {
		for _, tt := range []struct {
			encryptedFor, openedIn string
			open, openWith         bool
		}{
			{"", "", true, true},
			{"", "staging", true, false},
			{"staging", "staging", true, true},
			{"production", "staging", false, false},
			{"production", "", false, false},
		} {
			check := func(want bool) func([]byte, error) {
				return func(got []byte, err error) {
					_, unusable := errors.AsType[*gitsync.Unusable](err)
					if want && (err != nil || string(got) != "hunter2") || !want && (!unusable || got != nil) {
						f.Errorf("%+v: got %q, %v; want success = %t", tt, got, err, want)
					}
				}
			}
			data := f.encrypt("hunter2", f.key(tt.encryptedFor))
			check(tt.open)(f.Open(f.Context(), Keyring{Environment: tt.openedIn}, "db.age", data))
			check(tt.openWith)(f.OpenWith(f.Context(), tt.openedIn, "db.age", data))
		}
	})
}

func TestKeyThatCannotBeStoredIsNotReturned(t *testing.T) {
	withFixture(t, func(f *fixture) {
		_, err := f.Keys(f.canceled(), "")
		wantError(f.T, err, "generate age key")
		_, err = f.Open(f.canceled(), Keyring{}, "db.age", nil)
		wantError(f.T, err, "generate age key")
		_, err = f.Recipients(f.canceled(), "")
		wantError(f.T, err, "generate age key")
		f.key("")
		_, err = f.RotateRecipient(f.canceled(), "", "ana")
		wantError(f.T, err, "generate age key")
	})
}

func TestCorruptKeyIsReported(t *testing.T) {
	withFixture(t, func(f *fixture) {
		data := f.encrypt("hunter2", f.key(""))
		f.do(store.Command{PutAgeKey: &store.AgeKey{Recipient: "age1broken", Secret: "garbage"}})
		_, err := f.Open(f.Context(), Keyring{}, "db.age", data)
		wantError(f.T, err, "parse key for age1broken")
		_, err = f.Recipients(f.Context(), "")
		wantError(f.T, err, "parse key for age1broken")
	})
}

func TestUnknownEnvironmentGetsNoKey(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.push("apps", "staging", nil)
		_, err := f.Recipients(f.Context(), "stagign")
		wantError(f.T, err, "no source has environment stagign")
		_, err = f.RotateRecipient(f.Context(), "stagign", "ana")
		wantError(f.T, err, "no source has environment stagign")
		f.want("stored keys", len(f.Store.View().AgeKeys()), 0)
	})
}

func TestOldKeyListsFilesThatNeedIt(t *testing.T) {
	for environment, want := range map[string]string{
		"":         "[apps:shop/db/old.age infra:old.age]",
		"previews": "[apps:shop/db/old.age infra:old.age]",
		"staging":  "[apps:shop/db/old.age]",
	} {
		withFixture(t, func(f *fixture) {
			f.push("apps", "staging", nil)
			f.do(store.Command{PutSource: &swarm.Source{ID: "added-but-never-fetched", Environment: "staging"}})
			old := f.key(environment)
			current := f.rotate(environment)
			file := f.encrypt("hunter2", old)
			f.push("apps", "staging", map[string][]byte{
				"README.md": []byte("plain"),
				"both.age":  f.encrypt("x", old, current), "foreign.age": f.encrypt("x", f.key("other")),
				"new.age": f.encrypt("x", current), "shop/db/old.age": file,
			})
			f.push("infra", "production", map[string][]byte{"old.age": file})

			got, err := f.Recipients(f.Context(), environment)
			must(f.T, err)
			var listed []string
			for _, r := range got {
				listed = append(listed, fmt.Sprint(r.Recipient, r.Files, r.Environment))
			}
			f.want("recipients", listed, []string{current + "[]" + environment, old + want + environment})
			plain, err := f.Open(f.Context(), Keyring{Environment: environment}, "old.age", file)
			must(f.T, err)
			f.want("file of the old key", string(plain), "hunter2")
		})
	}
}

func TestOldKeyIsDeletedOneWeekAfterItWasReplaced(t *testing.T) {
	for _, environment := range []string{"", "staging"} {
		withFixture(t, func(f *fixture) {
			f.push("apps", "staging", nil)
			first := f.key(environment)
			f.skip(2 * week)
			second := f.rotate(environment)
			f.skip(week - time.Second)
			third := f.rotate(environment)
			f.want("keys within the week", f.tidy(environment), []string{third, second, first})
			f.skip(time.Second)
			f.key("unused") // the newest key of all must not end the pass
			wantError(f.T, f.Tidy(f.canceled()), "delete old key")
			f.want("keys after the week", f.tidy(environment), []string{third, second})
			f.skip(week)
			f.want("keys after two weeks", f.tidy(environment), []string{third})
		})
	}
}

func TestOldKeyIsKeptWhileAnyFileMayNeedIt(t *testing.T) {
	withFixture(t, func(f *fixture) {
		old := f.key("")
		f.push("apps", "", nil)
		current := f.rotate("")
		f.skip(2 * week)

		f.push("apps", "", map[string][]byte{"db.age": f.encrypt("hunter2", old)})
		f.want("keys while a file needs the old one", f.tidy(""), []string{current, old})
		delete(f.commits, "apps")
		wantError(f.T, f.Tidy(f.Context()), "injected")
		must(f.T, os.RemoveAll(f.push("apps", "", map[string][]byte{"README.md": nil})))
		wantError(f.T, f.Tidy(f.Context()), "find files encrypted for old keys")
		f.push("apps", "", map[string][]byte{strings.Repeat("d/", maxDepth+1) + "README.md": nil})
		wantError(f.T, f.Tidy(f.Context()), "too deeply nested")
		f.want("keys while the source is unreadable", len(f.Store.View().AgeKeys()), 2)

		f.push("apps", "", map[string][]byte{
			"db.age":      f.encrypt("hunter2", current),
			"too-big.age": f.encrypt(strings.Repeat("x", maxBytes), old), // no stack can read it
		})
		f.want("keys after re-encryption", f.tidy(""), []string{current})
	})
}

func TestSingleKeyIsListedWithoutReadingSources(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.push("apps", "", nil)
		delete(f.commits, "apps")
		got, err := f.Recipients(f.Context(), "")
		must(f.T, err)
		f.want("keys", f.tidy(""), []string{got[0].Recipient})
	})
}

func TestKeysOfRemovedSourceAreKept(t *testing.T) {
	withFixture(t, func(f *fixture) {
		id := swarm.SourceID("apps")
		f.push(id, "staging", nil)
		old := f.key("staging")
		current := f.rotate("staging")
		f.do(store.Command{RemoveSource: &id})
		f.skip(2 * week)
		f.want("keys", f.tidy("staging"), []string{current, old})
	})
}
