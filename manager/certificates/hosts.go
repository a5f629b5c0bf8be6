package certificates

import (
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/net/idna"
	"golang.org/x/net/publicsuffix"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// HostsOf returns the sorted host names that the endpoints' routes need certificates for. The
// result includes swarm.AnyHost if a route can match host names that it does not list. It also does
// so if a route matches an IP address, because browsers send no SNI for those.
func HostsOf(endpoints []swarm.Endpoint) []string {
	var hosts []string
	for _, endpoint := range endpoints {
		for _, route := range endpoint.Routes {
			if !route.TLS {
				continue
			}
			hosts = append(append(hosts, route.Rule.Hosts()...), route.Names...)
			if route.Rule.AnyHost() || slices.ContainsFunc(route.Rule.Hosts(), isAddress) {
				hosts = append(hosts, swarm.AnyHost)
			}
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// ClusterHosts returns the sorted host names of all routes and of the cluster's API. It leaves out those of
// rehearsals, which get no visitors.
func ClusterHosts(view *store.View) []string {
	endpoints := view.Endpoints()
	for _, stack := range view.Previews() {
		if stack.Preview.Rehearses != "" {
			endpoints = slices.DeleteFunc(endpoints, func(e swarm.Endpoint) bool { return e.Service.Stack() == stack.Name })
		}
	}
	hosts := HostsOf(endpoints)
	cluster, _ := view.Cluster()
	domain := cluster.Settings.API.Domain
	if at, found := slices.BinarySearch(hosts, domain); domain != "" && !found {
		hosts = slices.Insert(hosts, at, domain)
	}
	return hosts
}

func isAddress(host string) bool {
	_, err := netip.ParseAddr(host)
	return err == nil
}

var asciiName = regexp.MustCompile(`^[a-z0-9_.-]+$`)

// normalizeHosts converts hosts to the form that browsers send in SNI (lower case, Punycode),
// sorted and without duplicates. It skips IP addresses and invalid names.
func normalizeHosts(hosts []string) []string {
	var names []string
	for _, host := range hosts {
		if host == swarm.AnyHost {
			names = append(names, host)
			continue
		}
		rest, wildcard := strings.CutPrefix(strings.TrimSuffix(strings.ToLower(strings.TrimSpace(host)), "."), "*.")
		name, err := rest, error(nil)
		if !asciiName.MatchString(rest) { // browsers send ASCII names unchanged, even if IDNA rejects them
			name, err = idna.Lookup.ToASCII(rest)
		}
		if err != nil || isAddress(rest) || name == "" || len(name) > 253 {
			continue
		}
		if wildcard {
			name = "*." + name
		}
		names = append(names, name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// registeredDomain returns the registered domain (eTLD+1) of host, which CAs apply rate limits to.
func registeredDomain(host string) string {
	domain, err := publicsuffix.EffectiveTLDPlusOne(strings.TrimPrefix(host, "*."))
	if err != nil { // host is a public suffix
		return host
	}
	return domain
}
