// Package dockerconfig looks up registry credentials the way Docker does: in a config.json file, or
// by running the credential helpers configured there. It never stores or erases credentials.
package dockerconfig

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/textfile"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	maxSize = 1 << 20 // limit for config.json and for a helper's output

	// helperTTL is how long a helper's result is cached. Tokens are valid for an hour or more, but
	// helpers cache them too, so a token may already be close to expiry.
	helperTTL = 30 * time.Second
)

// Credential is a registry login. The zero value means anonymous access. If Username is empty,
// Password is an identity token.
type Credential struct{ Username, Password string }

// File is a parsed config.json. It is safe for concurrent use. A nil File has no credentials.
type File struct {
	auths   map[string]Credential // keyed by swarm.RegistryHost
	helpers map[string]string     // keyed by swarm.RegistryHost
	scoped  map[string]Credential // keyed by swarm.RegistryHost and path, as in Podman's auth.json
	store   string                // helper for all other registries

	results sync.Map // swarm.RegistryHost → helperResult
}

type helperResult struct {
	credential Credential
	err        error
	at         time.Time
}

// Read parses a config.json. Errors never quote its content.
func Read(name string) (*File, error) {
	info, err := os.Stat(name)
	if err != nil {
		return nil, fmt.Errorf("read registry credentials: %w", err)
	}
	if !info.Mode().IsRegular() || info.Size() > maxSize {
		return nil, fmt.Errorf("read registry credentials: %s is not a file of at most %d bytes", name, maxSize)
	}
	data, err := os.ReadFile(name)
	if err != nil {
		return nil, fmt.Errorf("read registry credentials: %w", err)
	}
	file, err := parse(data)
	if err != nil {
		return nil, fmt.Errorf("read registry credentials: %s: %w", name, err)
	}
	return file, nil
}

func parse(data []byte) (*File, error) {
	data, err := textfile.Decode(data)
	if err != nil {
		return nil, err
	}
	var config struct {
		Auths map[string]struct {
			Auth          string `json:"auth"`
			Username      string `json:"username"`
			Password      string `json:"password"`
			IdentityToken string `json:"identitytoken"`
		} `json:"auths"`
		CredsStore  string            `json:"credsStore"`
		CredHelpers map[string]string `json:"credHelpers"`
	}
	if err := json.Unmarshal(data, &config); err != nil {
		return nil, errors.New(`not a valid docker config.json; expected {"auths": {"REGISTRY": {"auth": "base64 of USER:PASSWORD"}}}`)
	}

	file := &File{auths: map[string]Credential{}, scoped: map[string]Credential{}, helpers: map[string]string{}, store: config.CredsStore}
	for _, registry := range slices.Sorted(maps.Keys(config.CredHelpers)) {
		file.helpers[swarm.RegistryHost(registry)] = config.CredHelpers[registry]
	}
	for _, registry := range slices.Sorted(maps.Keys(config.Auths)) {
		entry, host := config.Auths[registry], swarm.RegistryHost(registry)
		found := Credential{entry.Username, entry.Password}
		switch {
		case entry.IdentityToken != "":
			found = Credential{Password: entry.IdentityToken}
		case entry.Auth != "":
			text, err := base64.StdEncoding.DecodeString(entry.Auth)
			user, password, ok := strings.Cut(strings.TrimRight(string(text), "\x00"), ":")
			if err != nil || !ok || user == "" {
				return nil, fmt.Errorf("auths entry %q: auth must be USER:PASSWORD encoded as base64", registry)
			}
			found = Credential{user, password}
		}
		if name := scopeOf(registry); name != host && !strings.Contains(registry, "://") { // in a URL, the path is the API root, not a scope
			file.scoped[name] = found
		} else {
			file.auths[host] = cmp.Or(file.auths[host], found)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(file.scoped)) { // Docker ignores paths, so an entry with a path is also the fallback for its whole registry
		host := swarm.RegistryHost(name)
		file.auths[host] = cmp.Or(file.auths[host], file.scoped[name])
	}
	return file, nil
}

// scopeOf normalizes HOST[/PATH].
func scopeOf(name string) string {
	_, rest, _ := strings.Cut(name, "/")
	return path.Join(swarm.RegistryHost(name), rest)
}

// entry returns the auths entry whose path is the longest prefix of repository.
func (f *File) entry(repository string) Credential {
	for name := scopeOf(repository); strings.LastIndex(name, "/") > 0; name = path.Dir(name) {
		if found := f.scoped[name]; found != (Credential{}) {
			return found
		}
	}
	return f.auths[swarm.RegistryHost(repository)]
}

// Lookup returns the credential for a repository given as HOST[/PATH]. It tries the registry's
// credential helper first and falls back to the auths entry. If the helper fails, Lookup returns
// both the auths entry and the error.
func (f *File) Lookup(ctx context.Context, repository string) (Credential, error) {
	if f == nil {
		return Credential{}, nil
	}
	host := swarm.RegistryHost(repository)
	helper, named := f.helpers[host]
	if !named {
		helper = f.store
	}
	if helper == "" {
		return f.entry(repository), nil
	}
	result := f.result(host)
	if time.Since(result.at) > helperTTL {
		result.credential, result.err = runHelper(ctx, helper, host)
		if result.at = time.Now(); ctx.Err() == nil {
			f.results.Store(host, result)
		}
	}
	return cmp.Or(result.credential, f.entry(repository)), result.err
}

// Renew replaces a login that expires within hours with one from the registry's credential helper,
// if that has one. Amazon ECR and Google Artifact Registry have fixed user names for such logins.
func (f *File) Renew(ctx context.Context, registry string, stored Credential) Credential {
	if f == nil || stored.Username != "AWS" && stored.Username != "oauth2accesstoken" {
		return stored
	}
	if _, err := f.Lookup(ctx, registry); err != nil { // HelperFailure reports it
		return stored
	}
	return cmp.Or(f.result(swarm.RegistryHost(registry)).credential, stored)
}

// HelperFailure returns the error from the last run of the registry's credential helper. It returns
// nil if config.json has an auths entry to fall back on.
func (f *File) HelperFailure(registry string) error {
	host := swarm.RegistryHost(registry)
	if f == nil || f.auths[host] != (Credential{}) {
		return nil
	}
	return f.result(host).err
}

func (f *File) result(host string) helperResult {
	cached, _ := f.results.Load(host)
	result, _ := cached.(helperResult)
	return result
}
