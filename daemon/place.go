package daemon

import (
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/nodeagent/network/addresses"
)

// managerPort is where managers are reached unless told otherwise.
const managerPort = "2377"

// place is where a node listens and where others reach it. It is kept in the
// data folder: a daemon that starts again is where it was.
type place struct {
	Listen    string   `json:"listen"`              // host:port of the managers' port
	Advertise string   `json:"advertise,omitempty"` // host:port that other nodes dial; empty means Listen's own
	DataPath  string   `json:"data_path,omitempty"` // address that containers' traffic is sent to; empty means Advertise's
	Managers  []string `json:"managers,omitempty"`  // host:port of managers known when it joined
	Flags     *place   `json:"flags,omitempty"`     // what the daemon's flags said at that time
	Given     bool     `json:"given,omitempty"`     // somebody said what to advertise: it stays
	Link      string   `json:"link,omitempty"`      // that had the advertised address first, if nobody said it
}

// somewhere and somewhere6 are in no network; the addresses are those of RFC 5737 and RFC 9637.
const (
	somewhere  = "198.51.100.1:9"
	somewhere6 = "[3fff::1]:9"
)

// readPlace reads a kept place. Without one, found is false.
func readPlace(path string) (p place, found bool, err error) {
	if found, err = atomicfile.ReadJSON(path, &p); err != nil {
		return p, false, fmt.Errorf("read node addresses: %s: %w", path, err)
	}
	return p, found, nil
}

func (p place) save(path string) error {
	data, err := json.MarshalIndent(p, "", "  ")
	if err == nil {
		err = atomicfile.WriteFile(path, append(data, '\n'))
	}
	if err != nil {
		return fmt.Errorf("save node addresses: %w", err)
	}
	return nil
}

// moved is the place of a daemon that was started again: what its flags said
// before is history, what they say anew goes.
func (p place) moved(flags place) (now place, changed bool, err error) {
	before := place{}
	if p.Flags != nil {
		before = *p.Flags
	}
	now = p
	now.Flags = &flags
	for _, field := range []struct {
		said, before string
		now          *string
	}{
		{flags.Listen, before.Listen, &now.Listen},
		{flags.Advertise, before.Advertise, &now.Advertise},
		{flags.DataPath, before.DataPath, &now.DataPath},
	} {
		if field.said != "" && field.said != field.before {
			*field.now, changed = field.said, true
		}
	}
	now.Given = p.Given || flags.Given || before.Advertise != ""
	if !changed || p.Flags == nil {
		p.Given = now.Given
		return p, false, nil
	}
	if now.Listen != p.Listen && now.Advertise == p.Advertise {
		now.Advertise, _, _ = net.SplitHostPort(p.Advertise) // at the new port
	}
	now, err = now.settle("")
	return now, true, err
}

// settle completes what flags and requests left open. Other nodes are told the
// address that packets to one of them come from, or to the world where none is
// known.
func (p place) settle(toward string) (place, error) {
	var err error
	if p.Listen, err = withPort(p.Listen, "0.0.0.0", managerPort); err != nil {
		return p, fmt.Errorf("parse listen address: %w", err)
	}
	if p.Listen, err = checkListen(p.Listen); err != nil {
		return p, err
	}
	host, port, _ := net.SplitHostPort(p.Listen) // withPort made it
	if p.Advertise == "" {
		if unspecified(host) {
			if host, err = routedAddress(toward); err != nil {
				return p, err
			}
		}
		p.Advertise = net.JoinHostPort(host, port)
	}
	if p.Advertise, err = withPort(p.Advertise, "", port); err != nil {
		return p, fmt.Errorf("parse advertise address: %w", err)
	}
	if host, _, _ = net.SplitHostPort(p.Advertise); unspecified(host) {
		return p, fmt.Errorf("parse advertise address: other nodes cannot dial %s (use an address of this host)", host)
	}
	if p.DataPath != "" {
		if _, err := netip.ParseAddr(p.DataPath); err != nil {
			return p, fmt.Errorf("parse data path: %w (use an address of this host)", err)
		}
	}
	return p, nil
}

// checkListen refuses an address that this machine can't listen on, before anything
// depends on it. Port 0 becomes a number that is kept from then on, so that
// other nodes find this one again.
func checkListen(listen string) (string, error) {
	listener, err := net.Listen("tcp", listen)
	if err != nil {
		return "", fmt.Errorf("%w (set --listen to another address, or stop the process that is using it)", err)
	}
	defer listener.Close()
	if _, port, _ := net.SplitHostPort(listen); port == "0" {
		return listener.Addr().String(), nil
	}
	return listen, nil
}

// dataPath is the address that containers' traffic is sent to.
func (p place) dataPath() string {
	if p.DataPath != "" {
		return p.DataPath
	}
	host, _, _ := net.SplitHostPort(p.Advertise)
	return host
}

// withPort completes "host", ":port" or "" to host:port.
func withPort(text, host, usual string) (string, error) {
	if text == "" {
		return net.JoinHostPort(host, usual), nil
	}
	h, port, err := net.SplitHostPort(text)
	if err != nil {
		h, port = strings.Trim(text, "[]"), usual
	}
	if h == "" {
		h = host
	}
	if _, err := strconv.ParseUint(port, 10, 16); err != nil {
		return "", fmt.Errorf("port %q in %q is not a number from 0 to 65535", port, text)
	}
	if _, err := netip.ParseAddr(h); err != nil {
		return "", fmt.Errorf("%q: %w (use an IP address of this host)", text, err)
	}
	return net.JoinHostPort(h, port), nil
}

// managerAddress completes "host" to host:port. The host may be a name.
func managerAddress(text string) (string, error) {
	host, port, err := net.SplitHostPort(text)
	if err != nil {
		host, port = strings.Trim(text, "[]"), managerPort
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 || host == "" || strings.ContainsAny(host, " /") {
		return "", fmt.Errorf("%q is not a manager's HOST or HOST:PORT, such as 10.0.0.1:%s", text, managerPort)
	}
	return net.JoinHostPort(host, port), nil
}

func unspecified(host string) bool {
	address, err := netip.ParseAddr(host)
	return err == nil && address.IsUnspecified()
}

// routedAddress is the address that this machine's packets to another machine,
// or the world, would come from; a machine without a default route has its only
// address, and one without any is alone and has its loopback address.
// IPv4 is preferred, unless the other machine is given by an IPv6 address.
func routedAddress(toward string) (string, error) {
	if toward != "" {
		if from, ok := sourceToward(toward, "udp4", "udp6"); ok {
			return from.String(), nil
		}
	} else if from, ok := sourceToward(somewhere, "udp4"); ok && !from.IsLinkLocalUnicast() {
		return from.String(), nil
	}
	all, err := addresses.List()
	if err != nil {
		return "", fmt.Errorf("detect this host's address: %w", err)
	}
	var four, six []string
	for _, address := range all {
		switch {
		case !address.IP.IsGlobalUnicast():
		case address.IP.Is4():
			four = append(four, address.IP.String())
		default:
			six = append(six, address.IP.String())
		}
	}
	// Without an IPv4 default route, IPv4 addresses are often those of local bridges.
	if from, ok := sourceToward(somewhere6, "udp6"); ok && from.IsGlobalUnicast() && !slices.ContainsFunc(all, hasUplink4) {
		return from.String(), nil
	}
	found := four
	if len(four) == 0 {
		found = six
	}
	switch len(found) {
	case 0:
		return "127.0.0.1", nil
	case 1:
		return found[0], nil
	}
	return "", fmt.Errorf("this host has several addresses (%s) and no default route: set --advertise to the one that other nodes can reach", strings.Join(found, ", "))
}

// hasUplink4 reports whether other machines may reach this one at an IPv4 address: it is not
// that of a bridge of Docker, libvirt or gitswarm.
func hasUplink4(a addresses.Local) bool {
	local := slices.ContainsFunc([]string{"docker", "br-", "virbr", "gsb"}, func(name string) bool { return strings.HasPrefix(a.Link, name) })
	return a.IP.Is4() && a.IP.IsGlobalUnicast() && !local
}

// sourceToward is the source address of packets to host:port, by the first of the networks that has a route there.
func sourceToward(address string, networks ...string) (netip.Addr, bool) {
	for _, network := range networks {
		if from, ok := addresses.Source(network, address); ok {
			return from, true
		}
	}
	return netip.Addr{}, false
}
