package builds

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"os"
	"strconv"
	"strings"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/nodeagent/network"
)

// proxySettings returns the daemon's proxy variables in both letter cases, and the servers that they
// name. Anyone who can open a pull request can read a preview's variables, so it gets no password.
func proxySettings(preview bool) (variables map[string]string, servers []*url.URL) {
	variables = map[string]string{}
	for _, name := range []string{"HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY"} {
		value := cmp.Or(os.Getenv(name), os.Getenv(strings.ToLower(name)))
		if value == "" {
			continue
		}
		if name != "NO_PROXY" {
			if !strings.Contains(value, "://") {
				value = "http://" + value
			}
			server, err := url.Parse(value)
			if err != nil {
				continue // the daemon cannot use it either
			}
			if preview {
				server.User = nil
			}
			value, servers = server.String(), append(servers, server)
		}
		variables[name], variables[strings.ToLower(name)] = value, value
	}
	return variables, servers
}

// egressFor returns the exceptions to the default rules of a build's network.
func egressFor(ctx context.Context, request wire.BuildRequest, proxies []*url.URL) (egress network.BuildEgress, err error) {
	for _, cidr := range request.Settings.Allow {
		prefix, err := netip.ParsePrefix(cidr)
		if err != nil || !prefix.Addr().Is4() {
			return egress, fmt.Errorf("invalid --build-allow %q: must be an IPv4 CIDR", cidr)
		}
		egress.Allow = append(egress.Allow, prefix)
	}
	for _, node := range request.Nodes {
		egress.Nodes = append(egress.Nodes, lookUp(ctx, node)...)
	}
	for _, proxy := range proxies {
		standard := map[string]string{"http": "80", "https": "443"}[proxy.Scheme]
		port, _ := strconv.ParseUint(cmp.Or(proxy.Port(), standard, "1080"), 10, 16) // url.Parse has checked it
		for _, ip := range lookUp(ctx, proxy.Hostname()) {
			egress.Proxies = append(egress.Proxies, netip.AddrPortFrom(ip, uint16(port)))
		}
	}
	return egress, nil
}

// lookUp returns the IPv4 addresses of a name or address. Builds have no IPv6.
func lookUp(ctx context.Context, host string) []netip.Addr {
	ips, _ := net.DefaultResolver.LookupNetIP(ctx, "ip4", host)
	for i, ip := range ips {
		ips[i] = ip.Unmap()
	}
	return ips
}
