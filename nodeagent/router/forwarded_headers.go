package router

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/http1"
)

// normalize parses the request target, determines the client IP and sets the X-Forwarded-* and
// X-Real-Ip headers. Incoming forwarding headers are honored only from trusted proxies. It reports
// whether the target is valid.
func (x *exchange) normalize(trusted prefixes) bool {
	host, path, query, ok := parseTarget(x.Target)
	normalized, valid := normalizePath(path)
	if !ok || !valid {
		return false
	}
	if host != "" {
		x.Host = host // RFC 9112, section 3.2.2
	}
	x.path, x.query, x.matchPath = path, query, decodeForMatch(normalized)
	if isHTTPUpgrade(x.Upgrade) {
		x.Upgrade = ""
	}

	scheme := "http"
	if x.secure {
		scheme = "https"
	}
	forwardedFor, forwardedHost, port, client := x.peer, x.Host, "", x.peer
	remove := isForwardingHeader
	if len(trusted) > 0 && trusted.admits(x.conn, x.client) {
		remove = isReplacedHeader
		fwd := parseForwardingHeaders(x.Fields)
		if fwd.chain != "" {
			x.client = fwd.clientIP(trusted, x.client)
			forwardedFor, client = fwd.chain+", "+x.peer, x.client.String()
		}
		// A proxy that writes only X-Forwarded-For passes on a Forwarded header that the client forged.
		if claim := (forwardedInfo{chain: fwd.standardChain}); claim.chain != "" && claim.clientIP(trusted, netip.Addr{}) != x.client {
			x.Fields.Remove("Forwarded")
		}
		if fwd.scheme != "" {
			scheme, x.secure, x.serverName = fwd.scheme, fwd.scheme == "https", normalizeHost(x.Host)
		}
		if fwd.host != "" && http1.ValidHost(strings.ReplaceAll(fwd.host, ", ", ",")) {
			forwardedHost = fwd.host
		}
		port = fwd.port
	}
	x.hostName = normalizeHost(x.Host)
	if port == "" {
		port = portOf(x.Host, scheme)
	}
	x.Fields.RemoveIf(remove)
	x.Fields = append(x.Fields,
		http1.Field{Name: "X-Forwarded-For", Value: forwardedFor},
		http1.Field{Name: "X-Forwarded-Host", Value: forwardedHost},
		http1.Field{Name: "X-Forwarded-Port", Value: port},
		http1.Field{Name: "X-Forwarded-Proto", Value: scheme},
		http1.Field{Name: "X-Real-Ip", Value: client},
	)
	return true
}

// isHTTPUpgrade reports whether an Upgrade header requests another HTTP version or TLS. Requests
// sent through such a tunnel would bypass routing rules and middleware (h2c smuggling).
func isHTTPUpgrade(upgrade string) (found bool) {
	http1.EachToken(upgrade, func(token string) {
		name, _, _ := strings.Cut(token, "/")
		found = found || http1.EqualFold(name, "h2c") || http1.EqualFold(name, "HTTP") || http1.EqualFold(name, "TLS")
	})
	return found
}

func portOf(authority, scheme string) string {
	if _, port := splitPort(authority); port != "" {
		return port
	}
	if scheme == "https" {
		return "443"
	}
	return "80"
}

// isForwardingHeader reports whether name is Forwarded, X-Real-Ip or X-Forwarded-*. Underscore
// variants such as X_Real_IP match too, because CGI-style servers treat them as the same header.
func isForwardingHeader(name string) bool {
	const prefix = "X-Forwarded-"
	switch {
	case len(name) > len(prefix):
		return http1.EqualCGI(name[:len(prefix)], prefix)
	case len(name) == len("X-Real-Ip"):
		return http1.EqualCGI(name, "X-Real-Ip") || http1.EqualFold(name, "Forwarded")
	}
	return false
}

// generatedHeaders lists the headers that normalize sets on every request.
var generatedHeaders = []string{"X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Port", "X-Forwarded-Proto", "X-Real-Ip"}

// isReplacedHeader reports whether a header is removed even if a trusted proxy sent it. That
// includes underscore variants, which proxies pass on from clients without checking them.
func isReplacedHeader(name string) bool {
	return isForwardingHeader(name) && (strings.Contains(name, "_") ||
		slices.ContainsFunc(generatedHeaders, func(generated string) bool { return http1.EqualFold(name, generated) }))
}

// forwardedInfo holds the forwarding headers sent by a trusted proxy.
type forwardedInfo struct {
	chain              string // comma-separated addresses, client first
	standardChain      string // the addresses in Forwarded, if chain is from X-Forwarded-For
	scheme, host, port string
}

func parseForwardingHeaders(fields http1.Fields) (f forwardedInfo) {
	add := func(list *string, value string) {
		if *list != "" {
			value = *list + ", " + value
		}
		*list = value
	}
	var rfc7239 string
	for i := range fields {
		switch name := fields[i].Name; {
		case http1.EqualFold(name, "X-Forwarded-For"):
			add(&f.chain, fields[i].Value)
		case http1.EqualFold(name, "X-Forwarded-Proto"):
			f.scheme = cmp.Or(f.scheme, parseScheme(fields[i].Value))
		case http1.EqualFold(name, "X-Forwarded-Host"):
			f.host = fields[i].Value
		case http1.EqualFold(name, "X-Forwarded-Port"):
			f.port = fields[i].Value
		case http1.EqualFold(name, "Forwarded"):
			add(&rfc7239, fields[i].Value)
		}
	}
	if rfc7239 != "" {
		var standard forwardedInfo
		standard.parseRFC7239(rfc7239)
		if f.chain == "" { // otherwise the proxy uses X-Forwarded-*, and Forwarded may be the client's
			f.chain, f.host, f.scheme = standard.chain, cmp.Or(standard.host, f.host), cmp.Or(standard.scheme, f.scheme)
		} else {
			f.standardChain = standard.chain
		}
		f.scheme = cmp.Or(f.scheme, standard.scheme)
	}
	for _, name := range otherSchemeHeaders {
		if f.scheme == "" {
			f.scheme = parseScheme(fields.Get(name))
		}
	}
	return f
}

// otherSchemeHeaders lists the headers that some proxies send instead of X-Forwarded-Proto.
var otherSchemeHeaders = []string{"X-Forwarded-Scheme", "X-Forwarded-Protocol", "X-Forwarded-Ssl", "X-Url-Scheme", "Front-End-Https"}

// parseScheme returns "http", "https" or "" for a list of schemes. Each proxy appends to the list,
// so the client's scheme is the first.
func parseScheme(list string) string {
	for item := range strings.SplitSeq(list, ",") {
		switch strings.ToLower(strings.Trim(item, " \t\"")) {
		case "https", "wss", "on", "ssl":
			return "https"
		case "http", "ws", "off":
			return "http"
		}
	}
	return ""
}

// parseRFC7239 parses a Forwarded header such as "for=192.0.2.60;proto=https, for=192.0.2.61".
func (f *forwardedInfo) parseRFC7239(list string) {
	var chain []string
	for hop := range strings.SplitSeq(list, ",") {
		for pair := range strings.SplitSeq(hop, ";") {
			key, value, _ := strings.Cut(strings.TrimSpace(pair), "=")
			value = strings.Trim(value, `"`)
			switch strings.ToLower(key) {
			case "for":
				if address, ok := parseHop(value); ok {
					value = address.String()
				}
				chain = append(chain, value)
			case "proto":
				f.scheme = cmp.Or(f.scheme, parseScheme(value))
			case "host":
				f.host = value
			}
		}
	}
	f.chain = strings.Join(chain, ", ")
}

// clientIP returns the rightmost address in the chain that is not a trusted proxy. Addresses to its
// left can be spoofed.
func (f *forwardedInfo) clientIP(trusted prefixes, last netip.Addr) netip.Addr {
	hops := strings.Split(f.chain, ",")
	for i := len(hops) - 1; i >= 0; i-- {
		hop, ok := parseHop(strings.TrimSpace(hops[i]))
		if !ok {
			break
		}
		if last = hop; !trusted.contains(last) {
			break
		}
	}
	return last
}

// parseHop parses an IP address with an optional port.
func parseHop(text string) (netip.Addr, bool) {
	address, err := netip.ParseAddr(strings.Trim(text, "[]"))
	if err != nil {
		var addrPort netip.AddrPort
		addrPort, err = netip.ParseAddrPort(text)
		address = addrPort.Addr()
	}
	return address.Unmap(), err == nil
}
