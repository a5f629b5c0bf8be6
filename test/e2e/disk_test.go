package e2e

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/security/seal"
)

// TestTheDiskOfALockedManagerShowsNothing searches all that a daemon wrote for
// what it was told, made, and fetched.
func TestTheDiskOfALockedManagerShowsNothing(t *testing.T) {
	const (
		password = "the-password-of-a-repository"
		secret   = "a-secret-that-a-container-reads"
		config   = "a-config-that-a-container-reads"
		private  = "what-only-this-repository-says"
	)
	w := settled(t, map[string]string{"shop/compose.yaml": web("v1", 1, quick)})
	data := filepath.Join(w.Dir, "data")
	hidden := w.lock(filepath.Join(data, "keys"))

	url := w.guarded(password, map[string]string{
		"README.md": private, "vault/token.txt": secret, "vault/words.conf": config,
		"vault/compose.yaml": `services:
  web: {image: REGISTRY/app:v1, stop_grace_period: 1s, secrets: [token], configs: [words], ` + instant + `}
secrets: {token: {file: ./token.txt}}
configs: {words: {file: ./words.conf}}
networks: {default: {driver_opts: {encrypted: ""}}}
`})
	file := filepath.Join(t.TempDir(), "password")
	must(t, os.WriteFile(file, []byte(password), 0o600))
	w.run(0, "source", "add", "--repo", url, "--git-user", "ana", "--git-token-file", file, "--yes")
	w.until("the private repository's stack runs", func() bool { return len(w.healthy("vault/web")) == 1 })

	hidden["a git pack"], hidden["a git pack's index"] = "PACK\x00\x00\x00\x02", "\xfftOc\x00\x00\x00\x02"
	hidden["the repository's password"], hidden["a secret"], hidden["a file of the repository"] = password, secret, private
	hidden["the workers' token"] = secretOf(w.run(0, "token", "worker", "-q"))
	hidden["the managers' token"] = secretOf(w.run(0, "token", "manager", "-q"))
	hidden["a user's token"] = secretOf(w.run(0, "token", "user", "ana", "--role", "admin", "-q"))
	hidden["a certificate's private key"] = beginOfKeys(t)
	hidden["the key of encrypted networks"] = only(t, filepath.Join(w.RunDir, "wireguard.*"))
	only(t, filepath.Join(data, "git", "*", "objects", "pack", "*.pack")) // there is something to search

	w.Daemon().Stop()
	for what, text := range hidden {
		whole := []byte(text[:len(text)/3*3]) // what follows it does not change its base64
		for _, form := range []string{text, hex.EncodeToString([]byte(text)), base64.StdEncoding.EncodeToString(whole)} {
			if found := filesThatHold(t, data, form); len(found) > 0 {
				t.Errorf("%s is in clear, as %q, in %v", what, form, found)
			}
		}
	}
	if len(filesThatHold(t, data, config)) == 0 {
		t.Error("not even the config was found, which a node keeps in clear: the search finds nothing")
	}
}

// lock turns autolock on, and returns the keys that have to do with it.
func (w *world) lock(file string) (keys map[string]string) {
	w.t.Helper()
	open, err := os.ReadFile(file)
	must(w.t, err)
	text := unlockKey.FindString(w.run(0, "cluster", "set", "--autolock=true"))
	unlock, err := seal.ParseUnlockKey(text)
	must(w.t, err)
	w.until("the keys are under lock", func() bool {
		locked, err := os.ReadFile(file)
		return err == nil && !bytes.Equal(locked, open)
	})
	const names, first = 2 + 32, 2 + 32 + 32 // behind the format and a checksum
	return map[string]string{
		"the unlock key": string(unlock), "the unlock key as people have it": text, "a group of the unlock key": strings.Split(text, "-")[3],
		"the key that names secrets": string(open[names:first]), "a data key": string(open[first : first+32]),
	}
}

// only reads the one file that fits a pattern.
func only(t *testing.T, pattern string) string {
	t.Helper()
	files, err := filepath.Glob(pattern)
	if err != nil || len(files) != 1 {
		t.Fatalf("%d files are %s, want one: %v", len(files), pattern, err)
	}
	text, err := os.ReadFile(files[0])
	must(t, err)
	return strings.TrimSpace(string(text))
}

// guarded serves a new repository with these files to whoever has the password,
// and returns its URL. What it sends is not compressed, and so could be found.
func (w *world) guarded(password string, files map[string]string) (url string) {
	w.t.Helper()
	repo, err := w.NewRepo("guarded")
	must(w.t, err)
	shell(w.t, repo.Bare, "git", "config", "pack.compression", "0")
	for path, text := range files {
		files[path] = strings.ReplaceAll(text, "REGISTRY", w.Registry)
	}
	must(w.t, repo.Write(files))
	_, err = repo.Push("begin")
	must(w.t, err)

	backend := &cgi.Handler{
		Path: "/usr/bin/git", Args: []string{"http-backend"}, InheritEnv: []string{"PATH"},
		Env: []string{"GIT_PROJECT_ROOT=" + w.Dir, "GIT_HTTP_EXPORT_ALL=1", "GIT_CONFIG_GLOBAL=/dev/null"},
	}
	server := httptest.NewServer(http.HandlerFunc(func(answer http.ResponseWriter, r *http.Request) {
		if _, given, _ := r.BasicAuth(); given != password {
			answer.Header().Set("WWW-Authenticate", `Basic realm="git"`)
			answer.WriteHeader(http.StatusUnauthorized)
			return
		}
		backend.ServeHTTP(answer, r)
	}))
	w.t.Cleanup(server.Close)
	return server.URL + "/guarded.git"
}

// secretOf is the part of a token that is worth something: its end.
func secretOf(token string) string {
	token = strings.TrimSpace(token)
	return token[strings.LastIndexByte(token, '-')+1:]
}

// beginOfKeys is what the private keys of authorities and nodes have in common.
func beginOfKeys(t *testing.T) string {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	der, err := x509.MarshalPKCS8PrivateKey(key)
	must(t, err)
	return string(der[:36]) // the number follows
}
