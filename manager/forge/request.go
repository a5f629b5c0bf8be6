package forge

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/netutil/retryafter"
)

const (
	maxResponseSize = 4 << 20   // bytes, for responses that are buffered in memory
	maxListSize     = 100 << 20 // bytes, for lists, which are decoded as a stream
	maxErrorSize    = 64 << 10  // bytes
	requestTimeout  = 30 * time.Second

	// defaultRetryAfter is how long GitHub requires clients to wait after a rate limit response
	// that specifies no delay.
	defaultRetryAfter = time.Minute
)

// request describes a call to a repository's API.
type request struct {
	method     string
	path       string
	body       any    // encoded as JSON; nil for no body
	permission string // required token permission, for error messages
	etag       string // ETag of the cached response, sent as If-None-Match
}

// errNotModified is returned when a conditional request gets a 304 response.
var errNotModified = errors.New("not modified")

// errSameState is returned when GitLab rejects a status because the commit is already in that
// state. GitLab does so even if the description differs. Its message is "Cannot transition status
// via :enqueue from :pending".
var errSameState = errors.New("commit already has this state")

// notFoundError is a 404 response: the resource does not exist or is not visible to the token.
type notFoundError struct{ text string }

func (e *notFoundError) Error() string { return e.text }

// ErrInvalid matches the error for a request whose content the forge rejects.
var ErrInvalid = errors.New("invalid request")

// ErrNotFound matches the error for something that does not exist or is not visible to the token.
var ErrNotFound = errors.New("not found")

func (e *notFoundError) Unwrap() error { return ErrNotFound }

// invalidError is a 400 or 422 response.
type invalidError struct{ text string }

func (e *invalidError) Error() string { return e.text }
func (e *invalidError) Unwrap() error { return ErrInvalid }

// call sends req and returns the response body, which is expected to be small.
func (r *Repository) call(ctx context.Context, req request) (data []byte, err error) {
	err = r.send(ctx, req, func(resp *http.Response) error {
		data, err = io.ReadAll(io.LimitReader(resp.Body, maxResponseSize))
		return err
	})
	return data, err
}

// send sends a request and passes a 2xx response to the read callback. Any other status is returned
// as an error.
func (r *Repository) send(ctx context.Context, req request, read func(*http.Response) error) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var body []byte
	if req.body != nil {
		var err error
		if body, err = json.Marshal(req.body); err != nil {
			return err
		}
	}
	resp, err := r.locate(ctx, req, body)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	switch {
	case resp.StatusCode == http.StatusNotModified:
		return errNotModified
	case isRedirect(resp):
		return redirectError(resp)
	case resp.StatusCode/100 != 2:
		return responseError(resp.Request, resp, req.permission)
	}
	if err := read(resp); err != nil {
		return fmt.Errorf("read response from %s: %w", resp.Request.URL.Host, err)
	}
	return nil
}

// locate finds the forge's API by sending the request to each candidate base URL in turn. The first
// URL that serves the API is used for all later requests. If no candidate serves the API, locate
// returns the first candidate's response.
func (r *Repository) locate(ctx context.Context, req request, body []byte) (*http.Response, error) {
	first, err := r.follow(ctx, r.api, req, body)
	if err != nil {
		return nil, err
	}
	if isAPI(first) {
		r.fallbacks = nil
	}
	for _, api := range r.fallbacks {
		resp, err := r.follow(ctx, api, req, body)
		if err != nil {
			continue
		}
		if isAPI(resp) {
			first.Body.Close()
			r.api, r.fallbacks = api, nil
			return resp, nil
		}
		resp.Body.Close()
	}
	return first, nil
}

// isAPI reports whether resp could come from the forge's API rather than from another site on the
// same host.
func isAPI(resp *http.Response) bool {
	return resp.StatusCode != http.StatusNotFound && resp.StatusCode != http.StatusMethodNotAllowed && !isRedirect(resp) &&
		!strings.HasPrefix(resp.Header.Get("Content-Type"), "text/html")
}

func (r *Repository) do(ctx context.Context, api string, req request, body []byte) (*http.Response, error) {
	httpReq, err := http.NewRequestWithContext(ctx, req.method, api+req.path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	httpReq.Header.Set(r.kind.header(r.Token))
	httpReq.Header.Set("Accept", "application/json")
	httpReq.Header.Set("Content-Type", "application/json")
	httpReq.Header.Set("User-Agent", "gitswarm") // required by GitHub
	if req.etag != "" {
		httpReq.Header.Set("If-None-Match", req.etag)
	}
	client := http.Client{ // it would follow a redirect with a GET
		Transport: r.Client, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	resp, err := client.Do(httpReq)
	if err == nil && resp.Request == nil { // custom transports may not set it
		resp.Request = httpReq
	}
	return resp, err
}

// responseError converts an error response to an error that suggests a fix. Forges return 404 if
// the token has no access to a repository, and GitHub returns 403 for rate limits.
func responseError(req *http.Request, resp *http.Response, permission string) error {
	data, _ := io.ReadAll(io.LimitReader(resp.Body, maxErrorSize)) // a partial message is good enough
	var body struct {
		Message any   `json:"message"`
		Errors  []any `json:"errors"`
	}
	_ = json.Unmarshal(data, &body) // fall back to the status code
	text := fmt.Sprint(body.Message)
	if busy := parseRateLimit(resp, text); busy != nil {
		busy.Host = req.URL.Host
		return busy
	}
	msg := req.URL.Host + " returned " + resp.Status
	if body.Message != nil {
		msg += fmt.Sprintf(": %.200s", text+validationDetails(body.Errors))
	}
	switch resp.StatusCode {
	case http.StatusNotFound:
		return &notFoundError{msg + ": the token needs " + permission}
	case http.StatusUnauthorized, http.StatusForbidden:
		return errors.New(msg + ": the token needs " + permission)
	}
	if resp.StatusCode == http.StatusBadRequest && strings.Contains(text, "Cannot transition status") {
		return errSameState
	}
	if resp.StatusCode == http.StatusBadRequest || resp.StatusCode == http.StatusUnprocessableEntity {
		return &invalidError{msg}
	}
	return errors.New(msg)
}

// validationDetails returns the causes in an error response of GitHub, whose message is only
// "Validation Failed". A cause has either a message, or a field and a code.
func validationDetails(causes []any) (text string) {
	for _, cause := range causes {
		switch fields, _ := cause.(map[string]any); {
		case fields["message"] != nil:
			text += fmt.Sprintf(": %v", fields["message"])
		case fields["field"] != nil:
			text += fmt.Sprintf(": %v is %v", fields["field"], fields["code"])
		}
	}
	return text
}

// maxRetryAfter is the longest delay that a forge can ask for.
const maxRetryAfter = 24 * time.Hour

// plausibleDelay reports whether a requested delay can be used. A negative delay would disable the
// backoff, and a Unix time sent in place of seconds would stop all requests for decades.
func plausibleDelay(wait time.Duration) bool { return wait >= 0 && wait <= maxRetryAfter }

// parseRateLimit returns a BusyError if the response reports a rate limit, and nil otherwise. It
// recognizes the signals that GitHub uses, some of which other forges also use:
//   - a Retry-After header
//   - an X-RateLimit-Reset header when no quota remains
//   - status 429 or a "rate limit" message, without either header
func parseRateLimit(resp *http.Response, text string) *retryafter.BusyError {
	if resp.StatusCode != http.StatusForbidden && resp.StatusCode != http.StatusTooManyRequests {
		return nil
	}
	now := time.Now()
	if wait, ok := retryafter.Parse(resp.Header.Get("Retry-After"), now); ok && plausibleDelay(wait) {
		return &retryafter.BusyError{Until: now.Add(wait)}
	}
	reset, err := strconv.ParseInt(resp.Header.Get("X-Ratelimit-Reset"), 10, 64)
	exhausted := err == nil && resp.Header.Get("X-Ratelimit-Remaining") == "0"
	if exhausted && plausibleDelay(time.Unix(reset, 0).Sub(now)) {
		return &retryafter.BusyError{Until: time.Unix(reset, 0)}
	}
	if exhausted || resp.StatusCode == http.StatusTooManyRequests || strings.Contains(text, "rate limit") {
		return &retryafter.BusyError{Until: now.Add(defaultRetryAfter), Unsaid: true}
	}
	return nil
}
