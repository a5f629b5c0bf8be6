package cli

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"

	"github.com/gitswarm/gitswarm/internal/cli/contexts"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/security/identity"
)

// askAuthority asks a manager which roots its cluster trusts. The certificates
// that it shows say which root vouches for which.
func askAuthority(ctx context.Context, transport http.RoundTripper, base *url.URL) (roots []byte, shown []*x509.Certificate, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, base.JoinPath("/v1/authority").String(), nil)
	if err != nil {
		return nil, nil, fmt.Errorf("create request: %w", err)
	}
	answer, err := transport.RoundTrip(request)
	if err != nil {
		return nil, nil, (&Client{host: base.String()}).unreachable(err)
	}
	defer answer.Body.Close()
	var authority control.Authority
	if err := json.NewDecoder(io.LimitReader(answer.Body, maxLine)).Decode(&authority); err != nil {
		return nil, nil, fmt.Errorf("fetch CA certificate from %s: %w", base, err)
	}
	return []byte(authority.Certificates), answer.TLS.PeerCertificates, nil
}

// FetchAuthority asks a manager for its certificate authority and believes what
// the pin names, and what that has signed. No token is sent before.
func FetchAuthority(ctx context.Context, host, pin string) (string, error) {
	base, err := parseRemoteURL(host)
	if err != nil {
		return "", err
	}
	transport := newTLSTransport(identity.Unverified("http/1.1"))
	defer transport.CloseIdleConnections()
	roots, shown, err := askAuthority(ctx, transport, base)
	if err != nil {
		return "", err
	}

	known := slices.Clone(roots)
	for _, c := range shown { // a root that was replaced is among them for a while
		known = append(known, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	pinned, err := control.Pinned(known, pin)
	if err != nil {
		return "", fmt.Errorf("fetch CA certificate from %s: %w: the CA was rotated (`gitswarm cluster rotate-ca`), the pin is for another cluster, or the connection is being intercepted; run `gitswarm cluster inspect` on a manager to get the current pin", base, err)
	}
	believed, err := identity.Follow(pinned, roots, shown)
	if err != nil {
		return "", fmt.Errorf("fetch CA certificate from %s: %w", base, err)
	}
	return string(believed), nil
}

// notePin says once that a pin is about to be worth nothing.
func notePin(a *App, pin, believed string) {
	if pins := control.Pins([]byte(believed)); !slices.Contains(pins, pin) && !a.pinNoted {
		a.pinNoted = true
		fmt.Fprintf(a.Stderr, "the CA pinned by GITSWARM_CA_PIN was rotated; the old pin works only until the managers renew their certificates → GITSWARM_CA_PIN=%s\n",
			pins[len(pins)-1])
	}
}

// followAuthority keeps a context up with its cluster's certificate authority,
// once for each command and only while that is, or was, being replaced.
func (c *Client) followAuthority(ctx context.Context, answer *http.Response) {
	const direct = 2 // certificates: the manager's, and the root
	if c.saved.CA == "" || answer.TLS == nil || len(answer.TLS.VerifiedChains[0]) == direct && len(control.Pins([]byte(c.saved.CA))) == 1 {
		return
	}
	kept := c.saved
	c.saved = contexts.Context{} // once
	if err := c.follow(ctx, kept); err != nil && ctx.Err() == nil {
		fmt.Fprintf(c.app.Stderr, "cannot update context %s with the cluster's new CA: %v\n", kept.Name, err)
	}
}

func (c *Client) follow(ctx context.Context, kept contexts.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*dialTimeout)
	defer cancel()
	roots, shown, err := askAuthority(ctx, c.http.Transport, c.base)
	if err != nil {
		return err
	}
	believed, err := identity.Follow([]byte(kept.CA), roots, shown)
	if err != nil || string(believed) == kept.CA {
		return err
	}
	return contexts.Update(func(known *contexts.File) error {
		if now, err := known.Find(kept.Name); err == nil && now == kept {
			now.CA = string(believed)
			known.Put(now)
		}
		return nil
	})
}
