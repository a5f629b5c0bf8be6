package compose

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/swarm"
)

// furtherNames are the names that Docker Compose gives services beside their own: that of
// the container, and those that links give.
func (c *conversion) furtherNames() map[string][]string {
	services := c.model.Services
	owners := map[string]string{}
	give := func(name, service, rule string) {
		_, taken := services[name]
		switch owner := owners[name]; {
		case name == service || name == "" || owner == service:
		case taken || owner != "":
			c.warn(c.classes.at(rule), rule, service, "the name %s is already used by another service; choose a different one", name)
		case !containerNames.MatchString(name):
			c.warn(c.classes.at(rule), rule, service, "%q is not a valid DNS name; use the service name instead", name)
		default:
			owners[name] = service
		}
	}
	for _, service := range slices.Sorted(maps.Keys(services)) {
		give(c.containers[service], service, "services."+service+".container_name")
	}
	for _, service := range slices.Sorted(maps.Keys(services)) {
		for _, link := range services[service].Links {
			other, name, _ := strings.Cut(link, ":")
			give(name, other, "services."+service+".links")
		}
	}
	names := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(owners)) {
		names[owners[name]] = append(names[owners[name]], name)
	}
	return names
}

// containersResolver is where every container asks in any case.
var containersResolver = netip.AddrFrom4([4]byte{127, 0, 0, 11})

var (
	searchDomains   = lazyregexp.New(`^[a-zA-Z0-9_-]+(\.[a-zA-Z0-9_-]+)*\.?$`)
	resolverOptions = lazyregexp.New(`^[a-z0-9-]{1,32}(:[0-9]{1,4})?$`)
	containerNames  = lazyregexp.New(`^[a-zA-Z0-9][a-zA-Z0-9_.-]+$`) // as Docker has them
	portNames       = lazyregexp.New(`^[a-z0-9-]*[a-z][a-z0-9-]*$`)
)

// dns is what a service says of how its containers look names up.
func (c *conversion) dns(from types.ServiceConfig) swarm.DNS {
	if from.NetworkMode == "host" {
		for key, list := range map[string][]string{"dns": from.DNS, "dns_search": from.DNSSearch, "dns_opt": from.DNSOpts} {
			if len(list) > 0 {
				c.warnKey(from.Name, key, "ignored with network_mode: host, which uses the node's DNS settings")
			}
		}
		return swarm.DNS{}
	}
	search := from.DNSSearch
	if len(search) == 1 && search[0] == "" {
		c.warnKey(from.Name, "dns_search", "treated as \".\", so no search domains are used")
		search = []string{"."}
	}
	return swarm.DNS{
		Servers: c.dnsServers(from),
		Search: c.validTokens(from.Name, "dns_search", search, "is not a valid domain", func(text string) bool {
			return text == "." || len(text) <= 253 && searchDomains.MatchString(text)
		}),
		Options: c.validTokens(from.Name, "dns_opt", from.DNSOpts, "is not a valid resolv.conf option, such as ndots:2", resolverOptions.MatchString),
	}
}

func (c *conversion) dnsServers(from types.ServiceConfig) []string {
	var servers []string
	for _, text := range from.DNS {
		address, err := netip.ParseAddr(text)
		switch {
		case err != nil:
			c.refuseKey(from.Name, "dns", "%q is not an IP address", text)
		case !address.Is4():
			c.warnKey(from.Name, "dns", "%s is ignored: DNS queries are sent over IPv4 only", text)
		case address != containersResolver && !slices.Contains(servers, text):
			servers = append(servers, text)
		}
	}
	if len(servers) == 0 && slices.ContainsFunc(from.DNS, func(text string) bool { return strings.Contains(text, ":") }) {
		c.refuseKey(from.Name, "dns", "none of the DNS servers has an IPv4 address, and gitswarm does not fall back to other servers; add an IPv4 server")
	}
	return servers
}
