package api

import (
	"fmt"
	"net/netip"
	"strings"

	"golang.org/x/net/http/httpguts"
	"golang.org/x/net/idna"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/manager/page"
	"github.com/gitswarm/gitswarm/swarm"
)

// RemoteSettingsChange is a partial update of RemoteSettings.
type RemoteSettingsChange struct {
	APIListen    *string   `json:"apiListen,omitempty" maxLength:"64" doc:"IP:PORT or :PORT; empty closes the port"`
	APIDomain    *string   `json:"apiDomain,omitempty" maxLength:"253" doc:"empty removes the domain"`
	LoginHeader  *string   `json:"loginHeader,omitempty" maxLength:"255" doc:"empty means X-Forwarded-User"`
	LoginProxies *[]string `json:"loginProxies,omitempty" maxItems:"1000" doc:"addresses or CIDRs of trusted authenticating proxies"`
}

func remoteSettingsOf(s swarm.APISettings, nodes []swarm.Node) RemoteSettings {
	overrides := map[string]string{}
	for _, node := range nodes {
		if status := node.Description.API; status.Local {
			overrides[node.Description.Hostname] = status.Listen
		}
	}
	return RemoteSettings{APIListen: s.Listen, APIDomain: s.Domain, LoginHeader: s.LoginHeader, LoginProxies: s.LoginProxies, APIOverrides: overrides}
}

// domainName matches names of two or more labels that are not IP addresses.
var domainName = lazyregexp.New(`^([a-z0-9-]{1,63}\.)+[a-z][a-z0-9-]{0,62}$`)

func (r RemoteSettingsChange) parse() (c control.APIChange, err error) {
	c = control.APIChange{Listen: r.APIListen, Domain: r.APIDomain, LoginHeader: r.LoginHeader}
	if text := r.APIListen; text != nil && *text != "" && !isListenAddress(*text) {
		return c, Invalid(fmt.Sprintf("invalid --api-listen %q", *text), "use :PORT or IP:PORT, such as :2380, or '' to close the port")
	}
	if text := r.APIDomain; text != nil && *text != "" {
		domain, err := idna.Lookup.ToASCII(strings.TrimSuffix(*text, "."))
		if err != nil || len(domain) > 253 || !domainName.MatchString(domain) {
			return c, Invalid(fmt.Sprintf("invalid --api-domain %q", *text), "use a domain without scheme, port or wildcard, such as gitswarm.example.org")
		}
		c.Domain = &domain
	}
	if text := r.LoginHeader; text != nil && *text != "" && !httpguts.ValidHeaderFieldName(*text) {
		return c, Invalid(fmt.Sprintf("invalid --login-header %q", *text), "use a header name, such as X-Forwarded-User")
	}
	c.LoginProxies, err = parseCIDRs("login proxy", r.LoginProxies)
	return c, err
}

func isListenAddress(text string) bool {
	if strings.HasPrefix(text, ":") {
		text = "0.0.0.0" + text
	}
	address, err := netip.ParseAddrPort(text)
	return err == nil && address.Port() != 0 && strings.HasSuffix(text, fmt.Sprint(":", address.Port())) // no leading zeros
}

// loginProxy returns the authenticating proxy of this manager's configuration, or else the cluster's.
func (s *Server) loginProxy() page.Proxy {
	if len(s.Proxy.Addresses) > 0 || s.View == nil {
		return s.Proxy
	}
	settings := s.cluster().Settings.API
	proxy := page.Proxy{Header: settings.LoginHeader}
	for _, text := range settings.LoginProxies {
		if prefix, err := netip.ParsePrefix(text); err == nil {
			proxy.Addresses = append(proxy.Addresses, prefix)
		}
	}
	return proxy
}
