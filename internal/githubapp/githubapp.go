// Package githubapp exchanges the private key of a GitHub App for installation tokens that are
// limited to one repository. It keeps tokens only in memory, and does not retry failed requests.
package githubapp

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"strconv"
	"strings"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/gitswarm/gitswarm/swarm"
)

const (
	// renewAfter is how long a token is reused. Tokens last an hour. Renewing early leaves every
	// caller 50 minutes, and picks up changed permissions and reinstalled apps.
	renewAfter     = 10 * time.Minute
	requestTimeout = 30 * time.Second
	maxResponse    = 1 << 20 // bytes
	maxRedirects   = 3
)

type token struct {
	value   string
	renewAt time.Time
}

// tokens is shared by git, Git LFS and the forge client. Its keys cover the app, its key and the
// repository.
var tokens, _ = lru.New[[sha256.Size]byte, token](4096) // fails only for a size below 1

// Resolve returns the credential with an installation token as its password. A credential without
// a GitHub App is returned unchanged. The repository is given by its web or clone URL.
func Resolve(ctx context.Context, transport http.RoundTripper, repository *url.URL, c swarm.Credential) (swarm.Credential, error) {
	if c.GitHubAppID == "" {
		return c, nil
	}
	api, name := apiURL(repository), strings.TrimSuffix(strings.Trim(repository.Path, "/"), ".git")
	key := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q", api, name, c.GitHubAppID, c.GitHubAppKey))
	current, _ := tokens.Get(key)
	if now := time.Now().Round(0); !now.Before(current.renewAt) { // wall clock: tokens also expire while a VM is suspended
		jwt, err := sign(c.GitHubAppID, c.GitHubAppKey, now)
		if err != nil {
			return c, err
		}
		if current.value, err = (client{transport, api, jwt}).newToken(ctx, name); err != nil {
			return c, fmt.Errorf("authenticate as GitHub App %s for %s: %w", c.GitHubAppID, name, err)
		}
		tokens.Add(key, token{current.value, now.Add(renewAfter)})
	}
	c.Username, c.Password = "x-access-token", current.value
	return c, nil
}

func apiURL(repository *url.URL) string {
	if host := strings.ToLower(repository.Hostname()); host == "github.com" || strings.HasSuffix(host, ".ghe.com") {
		return "https://api." + host
	}
	return repository.Scheme + "://" + repository.Host + "/api/v3" // GitHub Enterprise Server
}

// client calls GitHub's API as an app.
type client struct {
	transport http.RoundTripper
	api, jwt  string
}

func (c client) newToken(ctx context.Context, repository string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	resource := "/repos/" + repository
	installation, err := c.call(ctx, http.MethodGet, resource+"/installation", nil)
	for redirects := 0; installation.movedTo != "" && redirects < maxRedirects; redirects++ {
		resource = installation.movedTo
		installation, err = c.call(ctx, http.MethodGet, resource+"/installation", nil)
	}
	if err != nil {
		return "", err
	}
	scope, err := json.Marshal(scopeOf(resource))
	if err != nil {
		return "", err
	}
	created, err := c.call(ctx, http.MethodPost, fmt.Sprintf("/app/installations/%d/access_tokens", installation.ID), scope)
	if err == nil && created.Token == "" {
		err = errors.New("the response has no token")
	}
	return created.Token, err
}

// scopeOf limits a token to a repository, given as /repos/OWNER/NAME or /repositories/ID. GitHub redirects to
// the latter after a rename or a transfer, and rejects a former name as a scope.
func scopeOf(resource string) map[string]any {
	if id, err := strconv.ParseInt(strings.TrimPrefix(resource, "/repositories/"), 10, 64); err == nil {
		return map[string]any{"repository_ids": []int64{id}}
	}
	return map[string]any{"repositories": []string{path.Base(resource)}}
}

var installationPath = regexp.MustCompile(`^(/repositories/\d+|/repos/[\w.-]+/[\w.-]+)/installation$`)

// movedTo returns the repository to whose installation a response redirects within the same API, or "".
func (c client) movedTo(req *http.Request, resp *http.Response) string {
	to, err := req.URL.Parse(resp.Header.Get("Location"))
	if err != nil {
		return ""
	}
	rest, sameAPI := strings.CutPrefix(to.String(), c.api)
	if match := installationPath.FindStringSubmatch(rest); sameAPI && match != nil {
		return match[1]
	}
	return ""
}

// response has the fields of an installation, a token and an error.
type response struct {
	ID      int64  `json:"id"`
	Token   string `json:"token"`
	Message string `json:"message"`

	movedTo string // see client.movedTo
}

// call does not follow redirects, because the JWT is valid for all of the app's installations.
func (c client) call(ctx context.Context, method, path string, body []byte) (out response, err error) {
	req, err := http.NewRequestWithContext(ctx, method, c.api+path, bytes.NewReader(body))
	if err != nil {
		return out, err
	}
	req.Header.Set("Authorization", "Bearer "+c.jwt)
	req.Header.Set("Accept", "application/vnd.github+json")
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("User-Agent", "gitswarm")
	resp, err := c.transport.RoundTrip(req)
	if err != nil {
		return out, err
	}
	defer resp.Body.Close()
	err = json.NewDecoder(io.LimitReader(resp.Body, maxResponse)).Decode(&out)
	remedy := ""
	switch resp.StatusCode {
	case http.StatusOK, http.StatusCreated:
		return out, err
	case http.StatusUnauthorized:
		remedy = "; check the app ID, its private key and this host's clock"
	case http.StatusNotFound, http.StatusUnprocessableEntity:
		remedy = "; install the app on the repository"
	case http.StatusMovedPermanently, http.StatusFound, http.StatusTemporaryRedirect, http.StatusPermanentRedirect:
		out.movedTo, remedy = c.movedTo(req, resp), "; the repository has moved, so use its new URL"
	}
	return out, fmt.Errorf("%s returned %d %.200q%s", req.URL.Host, resp.StatusCode, out.Message, remedy)
}
