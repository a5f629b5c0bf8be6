package swarm

import "time"

// ErrorPage is an HTML page that replaces the body of a route's error responses. Like Maintenance,
// it refers to its content by digest, so a page is stored once however many routes use it.
type ErrorPage struct {
	Page     Digest        `cbor:"1,keyasint,omitempty"`
	Upstream []StatusRange `cbor:"2,keyasint,omitempty"` // responses of replicas to replace, in addition to the proxy's own 5xx
}

// StatusRange is an inclusive range of HTTP status codes.
type StatusRange struct {
	From int `cbor:"1,keyasint,omitempty"`
	To   int `cbor:"2,keyasint,omitempty"`
}

// Maintenance makes a route respond with 503 instead of proxying requests.
type Maintenance struct {
	Enabled    bool          `cbor:"1,keyasint,omitempty"`
	Page       Digest        `cbor:"2,keyasint,omitempty"` // empty means the error page, or else plain text
	Allow      []string      `cbor:"3,keyasint,omitempty"` // client addresses and CIDRs that are still served
	RetryAfter time.Duration `cbor:"4,keyasint,omitempty"` // defaults to 5 minutes
}

// Pages returns the digests of the route's custom pages.
func (r Route) Pages() (pages []Digest) {
	for _, page := range []Digest{r.ErrorPage.Page, r.Maintenance.Page} {
		if page != "" {
			pages = append(pages, page)
		}
	}
	return pages
}

// NeedsIngressLevel reports whether the route has options that nodes below IngressLevel would
// ignore.
func (r Route) NeedsIngressLevel() bool {
	return r.IdleTimeout != 0 || r.MinUploadRate != 0 || r.ConnectTimeout != 0 || r.QueueTimeout != 0 ||
		r.ServerName != "" || r.ErrorPage.Page != "" || r.Maintenance.Enabled
}
