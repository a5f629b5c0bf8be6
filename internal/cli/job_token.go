package cli

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
)

// jobToken fetches and caches the OIDC ID token of the GitHub or Forgejo Actions job that runs this
// command. GitLab CI passes its token in GITSWARM_TOKEN instead.
type jobToken struct {
	audience  string
	token     string
	fetchedAt time.Time
}

// jobTokenRefreshInterval is well below the lifetime of an ID token, so that long-running commands
// never send an expired one.
const jobTokenRefreshInterval = time.Minute

// current returns a valid ID token, refreshing it if needed. Outside a CI job it returns "".
func (j *jobToken) current(ctx context.Context) (string, error) {
	address, secret := os.Getenv("ACTIONS_ID_TOKEN_REQUEST_URL"), os.Getenv("ACTIONS_ID_TOKEN_REQUEST_TOKEN")
	switch {
	case address == "" || secret == "":
		return "", j.missingTokenError()
	case time.Since(j.fetchedAt) < jobTokenRefreshInterval:
		return j.token, nil
	}
	text, err := requestIDToken(ctx, address, secret, j.audience)
	if err != nil {
		return "", fmt.Errorf("request OIDC ID token for this job: %w (or set GITSWARM_TOKEN)", err)
	}
	j.token, j.fetchedAt = text, time.Now()
	return text, nil
}

// missingTokenError explains how to enable ID tokens in the detected CI system. GitHub is checked
// last because Forgejo and Gitea also set GITHUB_ACTIONS.
func (j *jobToken) missingTokenError() error {
	switch {
	case os.Getenv("GITLAB_CI") == "true":
		return fmt.Errorf("GITSWARM_TOKEN is not set: add `id_tokens: {GITSWARM_TOKEN: {aud: %q}}` to the job", j.audience)
	case os.Getenv("FORGEJO_ACTIONS") == "true":
		return errors.New("GITSWARM_TOKEN is not set and this job has no ID token: add `enable-openid-connect: true` to the workflow")
	case os.Getenv("GITEA_ACTIONS") == "true":
		return errors.New("GITSWARM_TOKEN is not set: Gitea does not issue ID tokens to jobs; create a token with `gitswarm user add` and store it as a CI secret")
	case os.Getenv("GITHUB_ACTIONS") == "true":
		return errors.New("GITSWARM_TOKEN is not set and this job has no ID token: add `permissions: {id-token: write}` to the workflow; pull requests from forks never get one")
	}
	return nil // not in CI; the daemon reports the missing token
}

// requestIDToken requests an ID token from the CI system. See
// https://docs.github.com/en/actions/reference/security/oidc#methods-for-requesting-the-oidc-token.
func requestIDToken(ctx context.Context, address, secret, audience string) (string, error) {
	endpoint, err := url.Parse(address)
	if err != nil {
		return "", fmt.Errorf("parse ACTIONS_ID_TOKEN_REQUEST_URL: %w", err)
	}
	query := endpoint.Query()
	query.Set("audience", audience)
	endpoint.RawQuery = query.Encode()
	ctx, cancel := context.WithTimeout(ctx, 2*dialTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, endpoint.String(), nil)
	if err != nil {
		return "", err
	}
	request.Header.Set("Authorization", "Bearer "+secret)
	resp, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s returned %s", endpoint.Host, resp.Status)
	}
	var body struct {
		Value string `json:"value"`
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxLine)).Decode(&body); err != nil || body.Value == "" {
		return "", fmt.Errorf("response from %s contains no token", endpoint.Host)
	}
	return body.Value, nil
}

// audienceFromCA returns the audience that a cluster requires in ID tokens. The audience is derived
// from the cluster ID, which is in the organization field of the CA certificate.
func audienceFromCA(caPEM string) string {
	block, _ := pem.Decode([]byte(caPEM))
	if block == nil {
		return ""
	}
	root, err := x509.ParseCertificate(block.Bytes)
	if err != nil || len(root.Subject.Organization) == 0 {
		return ""
	}
	return control.Audience(root.Subject.Organization[0])
}
