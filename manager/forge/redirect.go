package forge

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
)

const maxRedirects = 5

// follow sends a request, and repeats it with the same method and body wherever the repository has
// moved. It returns a redirect that it does not follow as the response. The new location is not
// remembered, because another repository may take the old name, and git would then fetch from that one.
func (r *Repository) follow(ctx context.Context, api string, req request, body []byte) (*http.Response, error) {
	for redirects := 0; ; redirects++ {
		resp, err := r.do(ctx, api, req, body)
		if err != nil {
			return nil, err
		}
		moved := movedAPI(resp, req.path)
		if r.kind.redirectsOnlyReads && resp.StatusCode == http.StatusMethodNotAllowed {
			moved = r.lookUpMove(ctx, api)
		}
		if moved == "" || redirects == maxRedirects {
			return resp, nil
		}
		resp.Body.Close()
		api = moved
	}
}

// lookUpMove returns the repository's new base URL, or "" if it has not moved.
func (r *Repository) lookUpMove(ctx context.Context, api string) string {
	resp, err := r.do(ctx, api, request{method: http.MethodGet}, nil)
	if err != nil {
		return "" // the caller reports the response to its own request
	}
	defer resp.Body.Close()
	return movedAPI(resp, "")
}

// movedAPI returns the base URL to which resp redirects a request for path, or "". A redirect to
// another resource, such as a login page, does not count, and neither does one that would expose the
// token.
func movedAPI(resp *http.Response, path string) string {
	to, err := resp.Location()
	if err != nil || !isRedirect(resp) || !keepsTokenSafe(resp.Request.URL, to) {
		return ""
	}
	path, _, _ = strings.Cut(path, "?")
	base, same := strings.CutSuffix(to.EscapedPath(), path)
	if !same {
		return ""
	}
	return to.Scheme + "://" + to.Host + base
}

func isRedirect(resp *http.Response) bool {
	return resp.StatusCode/100 == 3 && resp.StatusCode != http.StatusNotModified
}

// keepsTokenSafe allows redirects within one origin, and from HTTP to HTTPS on the default ports.
func keepsTokenSafe(from, to *url.URL) bool {
	return strings.EqualFold(from.Host, to.Host) && (to.Scheme == from.Scheme || to.Scheme == "https")
}

// redirectError describes a redirect that was not followed. It omits the query, which may be a secret.
func redirectError(resp *http.Response) error {
	target := "an invalid URL"
	if to, err := resp.Location(); err == nil {
		target = to.Scheme + "://" + to.Host + to.EscapedPath()
	}
	return fmt.Errorf("%s redirects to %.200s, where the token is not sent: if the repository has moved, use its new URL",
		resp.Request.URL.Host, target)
}
