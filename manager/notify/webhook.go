package notify

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode"

	"github.com/gitswarm/gitswarm/swarm"
)

const (
	maxResponseBytes = 64 << 10 // read from a response body
	maxExcerptLen    = 200      // in runes
)

// send delivers m to r and returns a description of the response. Secrets are redacted from both
// the result and the error.
func (n *Notifier) send(ctx context.Context, r swarm.Receiver, m message) (result string, err error) {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	if r.Kind == swarm.ReceiverEmail {
		result, err = n.sendEmail(ctx, r, m)
	} else {
		result, err = n.sendWebhook(ctx, r, m)
	}
	if err != nil {
		err = redactedError{redact(err.Error(), r), err}
	}
	return redact(result, r), err
}

// redactedError wraps an error with a message that contains no secrets.
type redactedError struct {
	text  string
	cause error
}

func (e redactedError) Error() string { return e.text }
func (e redactedError) Unwrap() error { return e.cause }

// redact replaces the secrets of receiver r in text.
func redact(text string, r swarm.Receiver) string {
	secrets := []string{r.URL, r.Password}
	if u, err := url.Parse(r.URL); err == nil {
		password, _ := u.User.Password()
		secrets = append(secrets, u.RequestURI(), u.RawQuery, strings.Trim(u.Path, "/"), password)
		if u.User != nil && r.Kind != swarm.ReceiverEmail { // a token may take the place of the user
			encoded := base64.StdEncoding.EncodeToString([]byte(u.User.Username() + ":" + password))
			secrets = slices.Concat([]string{encoded}, secrets, []string{u.User.Username()})
		}
	}
	for _, header := range r.Headers {
		_, token, _ := strings.Cut(header.Value, " ") // "Bearer …"
		secrets = append(secrets, header.Value, token)
	}
	for _, secret := range secrets {
		if len(secret) > 3 {
			text = strings.ReplaceAll(text, secret, "•••")
		}
	}
	return text
}

// responseError is a webhook's error response.
type responseError struct {
	status int
	text   string
}

func (e *responseError) Error() string { return e.text }

// sendWebhook delivers m in an HTTP request.
func (n *Notifier) sendWebhook(ctx context.Context, r swarm.Receiver, m message) (string, error) {
	req, err := newRequest(ctx, r, m)
	if err != nil {
		return "", err
	}
	resp, err := n.Client.RoundTrip(req) // following redirects would leak the secrets
	if err != nil {
		return "", fmt.Errorf("send to %s: %w", req.URL.Host, err)
	}
	defer resp.Body.Close()
	data, _ := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes)) // best effort; the status code decides
	result := strings.TrimSuffix(fmt.Sprintf("%s returned %s: %s", req.URL.Host, resp.Status, excerpt(string(data))), ": ")
	switch {
	case resp.StatusCode >= 300 && resp.StatusCode < 400:
		return "", errors.New(result + "; redirects are not followed, so use the redirect target as the URL")
	case resp.StatusCode < 200 || resp.StatusCode >= 300:
		return "", &responseError{resp.StatusCode, result}
	}
	return result, nil
}

func newRequest(ctx context.Context, r swarm.Receiver, m message) (*http.Request, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, r.URL, nil)
	if err != nil {
		return nil, errors.New("invalid receiver URL")
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("User-Agent", "gitswarm")
	req.Header.Set("Webhook-Id", m.ID)
	if user := req.URL.User; user != nil { // unlike an http.Client, a transport ignores it
		password, _ := user.Password()
		req.SetBasicAuth(user.Username(), password)
		req.URL.User = nil
	}
	for _, header := range r.Headers {
		req.Header.Set(header.Name, header.Value)
	}

	var body []byte
	switch {
	case r.Kind == swarm.ReceiverHeartbeat:
		return asHeartbeat(req), nil
	case r.Kind == swarm.ReceiverSlack:
		body, err = json.Marshal(map[string]string{"text": chatText(m.Text)})
	case r.Body != "":
		body, err = m.renderTemplate(r.Body, req.Header.Get("Content-Type"))
	default:
		body, err = json.Marshal(m)
	}
	if err != nil {
		return nil, err
	}
	req.Body, req.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	return req, nil
}

// excerpt returns the start of untrusted text on one line, without unprintable characters.
func excerpt(text string) string {
	text = strings.Join(strings.FieldsFunc(text, func(r rune) bool { return unicode.IsSpace(r) || !unicode.IsPrint(r) }), " ")
	if runes := []rune(text); len(runes) > maxExcerptLen {
		return string(runes[:maxExcerptLen]) + "…"
	}
	return text
}
