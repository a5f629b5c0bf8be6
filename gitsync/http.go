package gitsync

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/go-git/go-git/v5/plumbing/protocol/packp"

	"github.com/gitswarm/gitswarm/internal/util/netutil/retryafter"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	refsPath    = "/info/refs"
	maxRedirect = 3
)

// newHTTPClient returns a client that stays on the host it was sent to.
func newHTTPClient() *http.Client {
	return &http.Client{Transport: &retryafter.Transport{Inner: newTransport()}, CheckRedirect: checkRedirect}
}

func newTransport() *http.Transport {
	return &http.Transport{
		Proxy:                  http.ProxyFromEnvironment,
		DialContext:            (&net.Dialer{Timeout: dialTimeout}).DialContext,
		TLSHandshakeTimeout:    dialTimeout,
		ResponseHeaderTimeout:  stallTimeout,
		IdleConnTimeout:        90 * time.Second,
		MaxIdleConnsPerHost:    1,
		MaxResponseHeaderBytes: 256 << 10,
		ForceAttemptHTTP2:      true,
	}
}

// errRedirect marks a redirect that is not followed: it might carry the
// credential, or the question, to somebody else.
var errRedirect = errors.New("if you trust the new address, use it as the source's URL")

func checkRedirect(next *http.Request, via []*http.Request) error {
	first := via[0].URL
	switch {
	case next.URL.Hostname() != first.Hostname():
		return fmt.Errorf("the server redirects to another host, %s: %w", next.URL.Host, errRedirect)
	case next.URL.Scheme != first.Scheme && next.URL.Scheme != "https":
		return fmt.Errorf("the server redirects from %s to %s: %w", first.Scheme, next.URL.Scheme, errRedirect)
	case next.URL.Scheme == first.Scheme && next.URL.Port() != first.Port():
		return fmt.Errorf("the server redirects to another port, %s: %w", next.URL.Host, errRedirect)
	case via[0].Method != http.MethodGet || len(via) > maxRedirect:
		return fmt.Errorf("the server redirects too many times, or during a fetch: %w", errRedirect)
	}
	return nil
}

// httpSession is a conversation over smart HTTP.
type httpSession struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	client *http.Client
	base   *url.URL
	where  location
	user   string
	named  bool // user was given
	secret string
	live   []*liveReader
}

func openHTTP(ctx context.Context, client *http.Client, where location, credential swarm.Credential) session {
	ctx, cancel := context.WithCancelCause(ctx)
	s := &httpSession{ctx: ctx, cancel: cancel, client: client, base: where.url, where: where, user: credential.Username, secret: credential.Password}
	if s.user == "" {
		s.user = where.user
	}
	if s.named = s.user != ""; !s.named {
		s.user = "git" // GitHub, Gitea and GitLab's personal tokens take any name
		if isBitbucket(s.base) {
			s.user = bitbucketAPIUser
		}
	}
	return s
}

// Bitbucket Cloud has a fixed user name for each kind of token.
const (
	bitbucketAPIUser    = "x-bitbucket-api-token-auth" // a user's API token
	bitbucketAccessUser = "x-token-auth"               // an access token of a repository, project or workspace
)

func isBitbucket(repository *url.URL) bool {
	return strings.EqualFold(repository.Hostname(), "bitbucket.org")
}

func (s *httpSession) refs() (*packp.AdvRefs, error) {
	response, err := s.do(http.MethodGet, refsPath, "service="+s.where.service(), nil)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()

	// Everything else goes where this went, which is the same host.
	final := *response.Request.URL
	path, ok := strings.CutSuffix(final.Path, refsPath)
	if !ok || final.RawQuery != "service="+s.where.service() {
		return nil, fmt.Errorf("the server redirects to a web page instead of a repository: %w", errRedirect)
	}
	if kind := response.Header.Get("Content-Type"); kind != "application/x-"+s.where.service()+"-advertisement" {
		return nil, denied{fmt.Errorf("not a git server (the response has content type %q): check the URL", plain(kind, 60))}
	}
	s.base = &url.URL{Scheme: final.Scheme, Host: final.Host, Path: path}

	adv, err := readAdvertisement(s.body(response))
	if err != nil {
		return nil, s.cause(err)
	}
	return adv, nil
}

func (s *httpSession) ask(request []byte) (io.ReadCloser, error) {
	response, err := s.do(http.MethodPost, "/"+s.where.service(), "", request)
	if err != nil {
		return nil, err
	}
	return struct {
		io.Reader
		io.Closer
	}{s.body(response), response.Body}, nil
}

func (s *httpSession) body(response *http.Response) io.Reader {
	live := keepLive(response.Body, s.cancel)
	s.live = append(s.live, live)
	return live
}

func (s *httpSession) do(method, path, query string, body []byte) (*http.Response, error) {
	target := *s.base
	target.Path += path
	target.RawQuery = query
	request, err := http.NewRequestWithContext(s.ctx, method, target.String(), bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("User-Agent", "git/2 (gitswarm)") // forges tell git from browsers by it
	if body != nil {
		request.Header.Set("Content-Type", "application/x-"+s.where.service()+"-request")
		request.Header.Set("Accept", "application/x-"+s.where.service()+"-result")
	}
	if s.secret != "" {
		request.SetBasicAuth(s.user, s.secret)
	}

	response, err := s.client.Do(request)
	if err != nil {
		var wrapped *url.Error
		if errors.As(err, &wrapped) {
			err = wrapped.Err // the rest repeats the URL
		}
		return nil, s.cause(err)
	}
	refused := response.StatusCode == http.StatusUnauthorized || response.StatusCode == http.StatusForbidden
	if refused && s.secret != "" && !s.named && s.user == bitbucketAPIUser {
		response.Body.Close()
		s.user = bitbucketAccessUser
		return s.do(method, path, query, body)
	}
	if err := s.checkStatus(response); err != nil {
		response.Body.Close()
		if refused || response.StatusCode == http.StatusNotFound {
			err = denied{err}
		}
		if slices.Contains(overloadStatuses, response.StatusCode) {
			err = overloaded{err}
		}
		return nil, err
	}
	return response, nil
}

// overloaded marks a response that says nothing about the request, so that it can be repeated unchanged.
type overloaded struct{ error }

func (o overloaded) Unwrap() error { return o.error }

var overloadStatuses = []int{http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout}

func (s *httpSession) checkStatus(response *http.Response) error {
	switch code := response.StatusCode; {
	case code == http.StatusOK:
		return nil
	case s.where.push && (code == http.StatusUnauthorized || code == http.StatusForbidden):
		return fmt.Errorf("the server denied write access (%d): pass a token that can push with `gitswarm source set --git-token-file`", code)
	case code == http.StatusUnauthorized && s.secret == "":
		return fmt.Errorf("the server requires authentication: pass a token with --git-token-file")
	case (code == http.StatusUnauthorized || code == http.StatusGone) && isBitbucket(s.base):
		return fmt.Errorf("the server rejected the credentials (%d): Bitbucket no longer supports app passwords; use an API token with the scope "+"read:repository:bitbucket or a repository access token, without a user name", code)
	case code == http.StatusUnauthorized && !s.named:
		return fmt.Errorf("the server rejected the credentials (401): renew the token, or pass its user name with --git-user (required for GitLab deploy tokens)")
	case code == http.StatusUnauthorized || code == http.StatusForbidden:
		return fmt.Errorf("the server rejected the credentials (%d): renew the token with read access to the repository, and check its user name", code)
	case code == http.StatusTooManyRequests:
		return errors.New("rate limited by the server (429): will retry later")
	case code == http.StatusNotFound && s.secret == "":
		return fmt.Errorf("repository not found, or it is private (404): check the URL, or pass a token with --git-token-file")
	case code == http.StatusNotFound:
		return fmt.Errorf("repository not found, or the token has no access to it (404): check the URL and the token")
	default:
		return fmt.Errorf("the server returned %s: will retry later", plain(response.Status, 80))
	}
}

// cause prefers the reason why the conversation was ended to what broke by it.
func (s *httpSession) cause(err error) error {
	if cause := context.Cause(s.ctx); errors.Is(cause, errStalled) {
		return cause
	}
	return err
}

func (s *httpSession) close() {
	for _, live := range s.live {
		live.stop()
	}
	s.cancel(nil)
}
