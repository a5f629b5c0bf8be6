package runtime

import (
	"net/http"
	"strings"
	"sync"
)

// tokenRenewal makes containerd fetch a new token if one expires during a pull and the
// registry responds with 400, as Amazon's public one does. containerd only renews after a
// 401 with a challenge, so the response is rewritten to that. It serves one pull.
type tokenRenewal struct {
	inner http.RoundTripper

	challenges sync.Map // host → its last Bearer challenge
	accepted   sync.Map // Authorization headers that have worked: a 400 for a new token has another cause
}

// RoundTrip implements http.RoundTripper.
func (t *tokenRenewal) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := t.inner.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	token, challenge := request.Header.Get("Authorization"), response.Header.Get("WWW-Authenticate")
	switch code := response.StatusCode; {
	case code == http.StatusUnauthorized && strings.HasPrefix(strings.ToLower(challenge), "bearer "):
		t.challenges.Store(request.URL.Host, challenge)
	case code < http.StatusBadRequest && token != "":
		t.accepted.Store(token, true)
	case code == http.StatusBadRequest:
		_, worked := t.accepted.Load(token)
		if last, known := t.challenges.Load(request.URL.Host); worked && known {
			response.StatusCode = http.StatusUnauthorized
			response.Header.Set("WWW-Authenticate", last.(string)+`,error="invalid_token"`)
		}
	}
	return response, nil
}
