package network

import (
	"strings"

	"github.com/gitswarm/gitswarm/nodeagent/network/namespace"
)

// sysctls returns the sysctl values that a host link requires. Distributions can overwrite these
// values: udev applies sysctl.d to every new link, and `sysctl --system` applies it to all links.
//
// For rp_filter, the kernel uses the larger of the link's value and the "all" value. Setting 2
// (loose) on a link therefore takes effect even if the host uses 1 (strict).
func (l link) sysctls(name string) map[string]string {
	conf := "net/ipv4/conf/" + name + "/"
	switch {
	case l.Kind == "bridge":
		// route_localnet lets the node reach published ports through 127.0.0.1; nftables rules
		// block any other use. rp_filter stops a container from spoofing an address on another
		// network.
		return map[string]string{conf + "forwarding": "1", conf + "route_localnet": "1", conf + "rp_filter": "1"}
	case l.Kind == "vxlan" && l.Master == "":
		// The ingress mesh carries packets from any source, including replies that are translated
		// back to 127.0.0.1. nftables rules admit only the expected traffic.
		return map[string]string{conf + "forwarding": "1", conf + "route_localnet": "1", conf + "rp_filter": "2", conf + "accept_redirects": "0"}
	case l.Kind == "wireguard", l.Kind == gateKind:
		return map[string]string{conf + "forwarding": "1", conf + "rp_filter": "2", conf + "accept_redirects": "0"}
	}
	return nil // bridge ports do not route
}

// initSysctls configures a new link. IPv6 starts out disabled; setIPv6 enables it if the network
// uses it.
func (b *batch) initSysctls(name string, l link) error {
	if err := b.kernel.sysctls(b.space, map[string]string{conf6 + name + "/disable_ipv6": "1"}); err != nil {
		return err
	}
	return b.kernel.sysctls(b.space, l.sysctls(name))
}

// observeSysctls records which host links have unexpected sysctl values and which bridges have
// proxy ARP enabled.
func (k *linux) observeSysctls(links map[string]link) error {
	return namespace.Enter(k.host, func() error {
		s, err := openSettings()
		if err != nil {
			return err
		}
		defer s.close()
		for name, l := range links {
			for key, want := range l.sysctls(name) {
				have := s.get(key)
				l.Drifted = l.Drifted || have != want && have != ""
			}
			l.Proxy = l.Kind == "bridge" && s.get("net/ipv4/conf/"+name+"/proxy_arp") == "1"
			links[name] = l
		}
		return nil
	})
}

// setSysctls is a change that restores a link's sysctls.
type setSysctls struct {
	name string
	link link
}

// restoreSysctls is the prefix of the text that setSysctls.String returns. Repair reports use the
// prefix to recognize sysctl changes.
const restoreSysctls = "sysctl -qw"

func (c setSysctls) String() string {
	text, values := restoreSysctls, c.link.sysctls(c.name)
	for _, key := range sorted(values) {
		text += " " + strings.ReplaceAll(key, "/", ".") + "=" + values[key]
	}
	return text
}

func (c setSysctls) on(w kernelState, space string) {
	l := w.space(space).Links[c.name]
	l.Drifted = false
	w.space(space).Links[c.name] = l
}
