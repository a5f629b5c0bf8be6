package routes

import (
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// maxLimit keeps timeouts within the range of the kernel's TCP_USER_TIMEOUT.
const maxLimit = 7 * 24 * time.Hour

// limits parses the keys that override the proxy's default limits.
func (e *httpEntry) limits(route *swarm.Route) {
	route.IdleTimeout = e.limit("idle_timeout")
	route.ConnectTimeout = e.limit("connect_timeout")
	route.QueueTimeout = e.limit("queue_timeout")
	route.MinUploadRate = e.size("min_upload_rate")
}

// limit parses a duration that has a default. It rejects 0, which would select the default although
// it reads like "unlimited" or "immediately".
func (e *httpEntry) limit(key string) time.Duration {
	before := len(e.findings)
	value := e.duration(key)
	if len(e.findings) == before && e.text(key) != "" && (value < time.Millisecond || value > maxLimit) {
		e.refuse("."+key, "must be between 1ms and %.0fh; remove the key to use the default", maxLimit.Hours())
	}
	return value
}

// serverName parses the TLS server name for replicas, which must be a DNS name (RFC 6066, section
// 3).
func (e *httpEntry) serverName(scheme swarm.RouteScheme) string {
	text := e.text("server_name")
	if text == "" {
		return ""
	}
	name, err := normalizeHost(text)
	if err != nil || strings.ContainsAny(text, "*:") || !hasCertificate(name) {
		e.refuse(".server_name", "invalid server name %q; use a domain such as app.example.org", text)
	} else if scheme != swarm.SchemeHTTPS {
		e.refuse(".server_name", "applies only to a service that uses TLS; set a port such as 8443/https, or remove the key")
	}
	return name
}
