package gitsync

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/githubapp"
	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/swarm"
)

// Limits on what is asked of a server of Git LFS.
const (
	largeTimeout = 2 * time.Minute  // for one file
	largePause   = 10 * time.Second // in which a server that did not answer is not asked again
	maxBatch     = 1 << 20          // bytes of its answer about one file
)

// largeServer asks a repository's server for the content of large files, by
// git-lfs/docs/api. The repository's credential goes to its own host alone,
// and no tree can send this machine to another one.
type largeServer struct {
	where   location
	cache   string // folder; content is kept there until the next Sweep
	keyring *seal.Keyring
	client  *http.Client

	mu         sync.Mutex // held while asking: one file after the other
	credential swarm.Credential
	failed     time.Time // when the server last did not answer, and why
	because    error
}

func newLargeServer(where location, cache string, keyring *seal.Keyring, transport *guardedTransport) *largeServer {
	client := &http.Client{Transport: transport, CheckRedirect: checkLargeRedirect}
	return &largeServer{where: where, cache: cache, keyring: keyring, client: client}
}

// use takes the credential of whoever follows the repository now.
func (s *largeServer) use(credential swarm.Credential) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.credential, s.because = credential, nil
}

func (s *largeServer) get(wanted pointer, address string) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if data, ok := s.cached(wanted); ok {
		return data, nil
	}
	if s.because != nil && time.Since(s.failed) < largePause {
		return nil, s.because
	}

	ctx, cancel := context.WithTimeout(context.Background(), largeTimeout)
	defer cancel()
	data, err := s.fetch(ctx, wanted, address)
	if err != nil {
		if _, lasts := errors.AsType[*Unusable](err); !lasts {
			err = fmt.Errorf("fetch Git LFS object: %w", explain(err))
			s.failed, s.because = time.Now(), err
		}
		return nil, err
	}
	if wanted.holds(data) {
		s.keep(wanted, data) // without it the content is fetched again
	}
	return data, nil
}

func (s *largeServer) fetch(ctx context.Context, wanted pointer, address string) ([]byte, error) {
	to, err := s.endpoint(ctx, address)
	if err != nil {
		return nil, err
	}
	from, err := s.batch(ctx, to, wanted)
	if err != nil {
		return nil, err
	}
	return s.download(ctx, to, from, wanted)
}

// endpoint is a server of Git LFS, with what proves who we are.
type endpoint struct {
	url    *url.URL
	header map[string]string
}

// action says where the content of one file is.
type action struct {
	Href   string            `json:"href"`
	Header map[string]string `json:"header"`
}

// endpoint finds the LFS server: as .lfsconfig says, as an SSH server says, or
// beside the repository.
func (s *largeServer) endpoint(ctx context.Context, address string) (endpoint, error) {
	own := url.URL{Scheme: "https", Host: s.where.hostname(), Path: "/" + strings.TrimPrefix(s.where.path, "/")}
	if s.where.url != nil {
		own = *s.where.url
		var err error
		if s.credential, err = githubapp.Resolve(ctx, s.client.Transport, s.where.url, s.credential); err != nil {
			return endpoint{}, err
		}
	}
	own.Path = largePath(own.Path)
	if address != "" {
		named, err := url.Parse(address)
		if err != nil || !sameServer(named, &own) {
			return endpoint{}, unusable("is stored in Git LFS, but .lfsconfig points to a server other than %s, which is not supported: store the files on that host, or commit them directly", own.Host)
		}
		named.User = nil
		return endpoint{url: named, header: s.basic()}, nil
	}
	if s.where.scheme == schemeSSH {
		return s.authenticate(ctx, &own)
	}
	return endpoint{url: &own, header: s.basic()}, nil
}

// largePath is where a repository's LFS server is, by server-discovery.md.
func largePath(repository string) string {
	return strings.TrimSuffix(strings.TrimRight(repository, "/"), ".git") + ".git/info/lfs"
}

// basic is the repository's own credential; an SSH key proves nothing here.
func (s *largeServer) basic() map[string]string {
	if s.credential.Password == "" || s.where.scheme == schemeSSH {
		return nil
	}
	user := s.credential.Username
	if user == "" {
		user = s.where.user
	}
	if user == "" {
		user = "git"
	}
	request := http.Request{Header: http.Header{}}
	request.SetBasicAuth(user, s.credential.Password)
	return map[string]string{"Authorization": request.Header.Get("Authorization")}
}

// batch asks where the content of one file is.
func (s *largeServer) batch(ctx context.Context, to endpoint, wanted pointer) (action, error) {
	question := map[string]any{
		"operation": "download", "transfers": []string{"basic"}, "hash_algo": "sha256",
		"objects": []map[string]any{{"oid": wanted.id, "size": wanted.size}},
	}
	body, err := json.Marshal(question)
	if err != nil {
		return action{}, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, to.url.JoinPath("objects", "batch").String(), bytes.NewReader(body))
	if err != nil {
		return action{}, err
	}
	request.Header.Set("Accept", "application/vnd.git-lfs+json")
	request.Header.Set("Content-Type", "application/vnd.git-lfs+json")
	data, err := s.ask(request, to.header, maxBatch)
	if err != nil {
		return action{}, err
	}

	var answer struct {
		Objects []struct {
			ID      string `json:"oid"`
			Actions struct {
				Download *action `json:"download"`
			} `json:"actions"`
			Error *struct {
				Code    int    `json:"code"`
				Message string `json:"message"`
			} `json:"error"`
		} `json:"objects"`
	}
	if err := json.Unmarshal(data, &answer); err != nil || len(answer.Objects) != 1 || answer.Objects[0].ID != wanted.id {
		return action{}, fmt.Errorf("%s returned an invalid Git LFS response", to.url.Host)
	}
	switch object := answer.Objects[0]; {
	case object.Error != nil && (object.Error.Code == http.StatusNotFound || object.Error.Code == http.StatusGone):
		return action{}, missingLarge(to.url.Host)
	case object.Error != nil:
		return action{}, fmt.Errorf("%s returned an error for the file: %s (%d)", to.url.Host, plain(object.Error.Message, 200), object.Error.Code)
	case object.Actions.Download == nil:
		return action{}, missingLarge(to.url.Host)
	default:
		return *object.Actions.Download, nil
	}
}

// download gets the content from where the server says that it is.
func (s *largeServer) download(ctx context.Context, to endpoint, from action, wanted pointer) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, from.Href, http.NoBody)
	if err != nil || request.URL.Scheme != "https" && request.URL.Scheme != to.url.Scheme {
		return nil, fmt.Errorf("%s returned no usable download URL for the file", to.url.Host)
	}
	header := map[string]string{}
	if sameServer(request.URL, to.url) {
		maps.Copy(header, to.header)
	}
	for name, value := range from.Header {
		header[http.CanonicalHeaderKey(name)] = value
	}
	return s.ask(request, header, wanted.size)
}

// ask sends a request and reads an answer of at most limit bytes.
func (s *largeServer) ask(request *http.Request, header map[string]string, limit int64) ([]byte, error) {
	request.Header.Set("User-Agent", "git-lfs/3 (gitswarm)")
	for name, value := range header {
		request.Header.Set(name, value)
	}
	response, err := s.client.Do(request)
	if err != nil {
		if wrapped, ok := errors.AsType[*url.Error](err); ok {
			err = wrapped.Err // the rest repeats the URL, which may hold a signature
		}
		return nil, err
	}
	defer response.Body.Close()
	if err := largeStatus(response, request.URL.Host); err != nil {
		return nil, err
	}
	data, err := io.ReadAll(io.LimitReader(response.Body, limit+1))
	if err == nil && int64(len(data)) > limit {
		err = fmt.Errorf("%s sent more than the expected %d bytes", request.URL.Host, limit)
	}
	return data, err
}

func largeStatus(response *http.Response, host string) error {
	switch code := response.StatusCode; code {
	case http.StatusOK:
		return nil
	case http.StatusUnauthorized, http.StatusForbidden:
		return fmt.Errorf("%s rejected the credentials for Git LFS (%d): give the source a token with read access to the repository", host, code)
	case http.StatusNotFound:
		return unusable("is stored in Git LFS, which %s has not enabled for the repository (404): enable it and run `git lfs push --all REMOTE`, or commit the file directly", host)
	default:
		return fmt.Errorf("%s returned %s", host, plain(response.Status, 80))
	}
}

// largeName is how content is called in the cache.
func largeName(wanted pointer) string { return wanted.id + ".pack" }

func (s *largeServer) cached(wanted pointer) ([]byte, bool) {
	file, err := openSealed(s.cache, s.keyring).Open(largeName(wanted))
	if err != nil {
		return nil, false
	}
	defer file.Close()
	data, err := io.ReadAll(io.LimitReader(file, wanted.size+1))
	return data, err == nil && wanted.holds(data)
}

func (s *largeServer) keep(wanted pointer, data []byte) {
	if os.MkdirAll(s.cache, 0o700) != nil {
		return
	}
	_ = keep(s.keyring, s.cache, func(f *seal.File) (string, error) {
		_, err := f.Write(data)
		return largeName(wanted), err
	})
}

// largeFolder is the cache beside a source's store.
func largeFolder(dir, store string) string { return filepath.Join(dir, store+largeSuffix) }

const largeSuffix = "-lfs"
