package certificates

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"github.com/gitswarm/gitswarm/internal/util/netutil/retryafter"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/internal/util/tokenbucket"
	"github.com/gitswarm/gitswarm/swarm"
)

// Off is the Directory value that disables ACME.
const Off = "off"

// ACME directories of Let's Encrypt. Staging has much higher rate limits, but browsers do not trust
// its certificates.
const (
	letsEncrypt        = "https://acme-v02.api.letsencrypt.org/directory"
	letsEncryptStaging = "https://acme-staging-v02.api.letsencrypt.org/directory"
)

// authority describes an ACME certificate authority (CA) and its rate limits.
type authority struct {
	directory      string // directory URL; empty if ACME is disabled
	disabledReason string // why ACME is disabled and how to enable it
	staging        string // optional URL of a staging directory, used to validate names first
	email          string
	roots          []byte // PEM; empty means the system roots
	useDNS         bool   // use DNS-01 challenges for all names, not only wildcards
	public         bool   // the CA issues only for public DNS names

	binding  acme.EAB  // external account binding; zero if there is none
	switched time.Time // see swarm.CertificateSettings.Switched

	orders          rateLimit // new orders per account
	perDomain       rateLimit // new certificates per registered domain
	requestInterval time.Duration
}

// rateLimit is a token bucket. Its capacity is burst, and it regains one token per interval.
type rateLimit struct {
	burst    int // 0 means unlimited
	interval time.Duration
}

// newAuthority returns the CA that the cluster settings select. Setting an email address or a
// directory accepts the CA's terms of service; until then, ACME is disabled.
func newAuthority(s swarm.CertificateSettings) authority {
	a := authority{directory: s.Directory, email: s.Email, roots: s.Roots, useDNS: s.DNS, switched: s.Switched}
	a.binding = acme.EAB{KeyID: s.EABKeyID, MACKey: s.EABHMACKey}
	switch {
	case s.Directory == Off:
		a.directory, a.disabledReason = "", "ACME is off, so the cluster issues all certificates itself; to use a CA, run `gitswarm cluster set --acme-url URL`"
	case s.Directory == "" && s.Email != "":
		a.directory = letsEncrypt
	case s.Directory == "":
		a.disabledReason = "ACME is not configured; to use Let's Encrypt and accept its terms, run `gitswarm cluster set --acme-email YOU@EXAMPLE.ORG`"
	}
	if a.directory == letsEncrypt {
		a.staging, a.public = letsEncryptStaging, true
		// https://letsencrypt.org/docs/rate-limits/ allows 300 orders in 3 hours and 50
		// certificates in 7 days. Leave headroom for other ACME clients and for retries.
		a.orders = rateLimit{burst: 250, interval: 36 * time.Second}
		a.perDomain = rateLimit{burst: 40, interval: 202 * time.Minute}
		a.requestInterval = time.Second / 15 // staging allows 20 requests per second
	}
	return a
}

// CheckSettings validates the ACME directory URL, email address and root certificates in s.
func CheckSettings(s swarm.CertificateSettings) error {
	if s.Directory != "" && s.Directory != Off {
		if u, err := url.Parse(s.Directory); err != nil || u.Scheme != "https" || u.Host == "" {
			return fmt.Errorf("invalid ACME directory %q: must be an https:// URL or %s", s.Directory, Off)
		}
	}
	if s.Email != "" && !strings.Contains(s.Email, "@") {
		return fmt.Errorf("invalid email address %q", s.Email)
	}
	if len(s.Roots) > 0 && !x509.NewCertPool().AppendCertsFromPEM(s.Roots) {
		return errors.New("invalid CA root: must be a PEM file that contains a certificate")
	}
	return nil
}

// Change returns the settings with the non-nil arguments applied. Switching from a private CA back
// to Let's Encrypt also clears the private CA's root certificates.
func Change(s swarm.CertificateSettings, directory, email, roots *string, useDNS *bool) swarm.CertificateSettings {
	if directory != nil {
		if *directory != s.Directory { // a binding is valid at one CA
			s.EABKeyID, s.EABHMACKey = "", ""
		}
		s.Directory = *directory
		if *directory == "" {
			s.Roots = nil
		}
	}
	if email != nil {
		s.Email = *email
	}
	if roots != nil {
		s.Roots = []byte(*roots)
	}
	if useDNS != nil {
		s.DNS = *useDNS
	}
	return s
}

// fullAfter returns when the bucket will be full again after n tokens are taken. The full argument
// is when it would have been full otherwise.
func (l rateLimit) fullAfter(full, now time.Time, n int) time.Time {
	return tokenbucket.Bucket{FullAt: full}.Take(now, time.Duration(n)*l.interval).FullAt
}

// available returns the number of tokens in the bucket and, if it is empty, when the next token is
// added.
func (l rateLimit) available(full, now time.Time) (tokens int, next time.Time) {
	if l.burst == 0 {
		return maxInt, time.Time{}
	}
	taken := int((tokenbucket.Bucket{FullAt: full}.Used(now) + l.interval - 1) / l.interval)
	return l.burst - taken, full.Add(-time.Duration(l.burst-1) * l.interval)
}

const maxInt = int(^uint(0) >> 1)

// httpClient returns a throttled HTTP client for requests to the CA.
func (a authority) httpClient() (*http.Client, error) {
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, TLSHandshakeTimeout: 15 * time.Second, ForceAttemptHTTP2: true}
	if len(a.roots) > 0 {
		roots := x509.NewCertPool()
		if !roots.AppendCertsFromPEM(a.roots) {
			return nil, errors.New("the CA root contains no certificate")
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: roots}
	}
	return &http.Client{Transport: &throttledTransport{base: transport, interval: a.requestInterval}, Timeout: 30 * time.Second}, nil
}

// throttledTransport enforces a minimum interval between requests and records the Retry-After
// header of 429 and 503 responses.
type throttledTransport struct {
	base     http.RoundTripper
	interval time.Duration

	mu     sync.Mutex
	bucket tokenbucket.Bucket
}

// retryAfterKey is the context key for a *time.Time in which throttledTransport stores the server's
// Retry-After time.
type retryAfterKey struct{}

// RoundTrip implements http.RoundTripper.
func (p *throttledTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	if wait := p.reserve(time.Now()); wait > 0 {
		if err := sleep.For(req.Context(), wait); err != nil {
			return nil, err
		}
	}
	resp, err := p.base.RoundTrip(req)
	if err == nil && (resp.StatusCode == http.StatusTooManyRequests || resp.StatusCode == http.StatusServiceUnavailable) {
		if until, ok := req.Context().Value(retryAfterKey{}).(*time.Time); ok {
			*until = parseRetryAfter(resp.Header.Get("Retry-After"), time.Now())
		}
	}
	return resp, err
}

// reserve reserves the next send slot and returns how long the request must wait for it.
func (p *throttledTransport) reserve(now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	wait := p.bucket.Used(now)
	p.bucket = p.bucket.Take(now, p.interval)
	return wait
}

// parseRetryAfter parses a Retry-After header (RFC 9110, section 10.2.3), which holds either
// seconds or a date. It returns the zero time if the header is missing, invalid or in the past.
func parseRetryAfter(header string, now time.Time) time.Time {
	if wait, ok := retryafter.Parse(header, now); ok && wait > 0 {
		return now.Add(min(wait, maxRetryAfter))
	}
	return time.Time{}
}

// maxRetryAfter caps a Retry-After delay. The CA's longest rate limit window is a week.
const maxRetryAfter = 7 * 24 * time.Hour
