package network

import (
	"strings"

	"github.com/gitswarm/gitswarm/nodeagent/network/namespace"
)

// sysctls are the values that a link of the host needs. Distributions overwrite them: udev
// applies sysctl.d to each new link, and `sysctl --system` to all. The kernel uses the larger
// of a link's rp_filter and that of "all", so 2 (loose) wins over a strict host.
func (l link) sysctls(name string) map[string]string {
	conf := "net/ipv4/conf/" + name + "/"
	switch {
	case l.Kind == "bridge":
		// route_localnet: the node's 127.0.0.1 reaches published ports, and the table lets
		// nobody else use it. rp_filter: a container cannot pretend to be on another network.
		return map[string]string{conf + "forwarding": "1", conf + "route_localnet": "1", conf + "rp_filter": "1"}
	case l.Kind == "vxlan" && l.Master == "":
		// The mesh carries packets from anywhere, to 127.0.0.1 too once they are
		// redirected back; the table lets in only what was asked for.
		return map[string]string{conf + "forwarding": "1", conf + "route_localnet": "1", conf + "rp_filter": "2", conf + "accept_redirects": "0"}
	case l.Kind == "wireguard":
		return map[string]string{conf + "forwarding": "1", conf + "rp_filter": "2", conf + "accept_redirects": "0"}
	}
	return nil // a bridge's ports route nothing
}

// initSysctls configures a new link. IPv6 is off, unless the network has it: see setIPv6.
func (b *batch) initSysctls(name string, l link) error {
	if err := b.kernel.sysctls(b.space, map[string]string{conf6 + name + "/disable_ipv6": "1"}); err != nil {
		return err
	}
	return b.kernel.sysctls(b.space, l.sysctls(name))
}

// observeSysctls notes which of the host's links have drifted, and which bridges answer ARP for others.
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

// setSysctls restores a link's sysctls.
type setSysctls struct {
	name string
	link link
}

// restoreSysctls begins the command of a setSysctls.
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
