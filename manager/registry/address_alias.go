package registry

import (
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
)

const aliasSuffix = ".address.invalid" // never resolves (RFC 6761)

// aliasing leaves the decision about private addresses to the guard. The registry library refuses
// every token service and redirect at a literal one, even for a registry in the same network, and has
// no option for that. So the library sees a host name instead, and the guard sees the real address.
type aliasing struct{ guard *guard }

// RoundTrip implements http.RoundTripper.
func (a aliasing) RoundTrip(request *http.Request) (*http.Response, error) {
	if alias, ok := strings.CutSuffix(request.URL.Hostname(), aliasSuffix); ok {
		if ip, err := netip.ParseAddr(strings.ReplaceAll(alias, "-", ":")); err == nil {
			request = request.Clone(request.Context())
			setHostname(request.URL, ip.String())
			request.Host = request.URL.Host
		}
	}
	response, err := a.guard.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	if location := response.Header.Get("Location"); location != "" {
		response.Header.Set("Location", a.alias(location))
	}
	challenges := response.Header.Values("WWW-Authenticate") // not a copy
	for i, challenge := range challenges {
		if at := tokenRealm.FindStringSubmatchIndex(challenge); at != nil {
			challenges[i] = challenge[:at[2]] + a.alias(challenge[at[2]:at[3]]) + challenge[at[3]:]
		}
	}
	return response, nil
}

// alias replaces an internal address in a URL. The registry keeps its name, by which the library
// decides where to send the token.
func (a aliasing) alias(link string) string {
	target, err := url.Parse(link)
	if err != nil {
		return link
	}
	ip, internal := internalAddress(target)
	defaultPort := map[string]string{"http": ":80", "https": ":443"}[target.Scheme]
	switch {
	case !internal:
		return link
	case strings.TrimSuffix(target.Host, defaultPort) == strings.TrimSuffix(a.guard.registry, defaultPort):
		target.Host = a.guard.registry
	default:
		setHostname(target, strings.ReplaceAll(ip.String(), ":", "-")+aliasSuffix)
	}
	return target.String()
}

func setHostname(target *url.URL, hostname string) {
	target.Host = strings.TrimSuffix(net.JoinHostPort(hostname, target.Port()), ":")
}
