package daemon

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"strconv"

	"github.com/gitswarm/gitswarm/internal/security/tmpfs"
	"github.com/gitswarm/gitswarm/internal/supervisor"
	"github.com/gitswarm/gitswarm/nodeagent"
	"github.com/gitswarm/gitswarm/nodeagent/router"
)

// The default listen addresses of the reverse proxy.
const (
	DefaultHTTPListen  = ":80"
	DefaultHTTPSListen = ":443"
)

// openRouter reconnects to the router process that a previous daemon left running. If there is no
// such process, one is started when the first route is added.
func openRouter(config Config) (*router.Client, error) {
	keeper, err := supervisor.Open(supervisor.Config{
		Dir: filepath.Join(config.RunDir, "router"), Arguments: []string{routerArgument}, Build: supervisor.Build(), Log: config.Log,
		Crashed: config.crashHandler(routerArgument),
	})
	if err != nil {
		return nil, fmt.Errorf("open router: %w", err)
	}
	return router.NewClient(keeper), nil
}

// hostKeysDir returns the directory for TLS private keys and the secret parts of routes. It is a
// separate in-memory mount, because RunDir may be swapped out or stored on disk.
func (c Config) hostKeysDir() string { return filepath.Join(c.RunDir, "hosts") }

// hostKeysSize is enough for about 30,000 certificates. Only the space in use consumes memory.
const hostKeysSize = 256 << 20

// mountHostKeys mounts hostKeysDir. It keeps the keys that a previous daemon stored there, because
// the managers may be unreachable.
func (c Config) mountHostKeys() error {
	if err := tmpfs.Ensure(c.hostKeysDir(), hostKeysSize); err != nil {
		return fmt.Errorf("mount in-memory storage for TLS keys: %w", err)
	}
	return nil
}

// accessDir returns the directory of the reverse proxy's access log.
func (c Config) accessDir() string { return filepath.Join(c.DataDir, "access") }

// http returns the listen addresses of the reverse proxy.
func (c Config) http() (addrs nodeagent.HTTP, err error) {
	var plain, secure error
	addrs.Plain, plain = listenAddresses(c.HTTPListen)
	addrs.Secure, secure = listenAddresses(c.HTTPSListen)
	return addrs, errors.Join(plain, secure)
}

// listenAddresses parses host:port. An empty host means all addresses, and an empty string means
// none.
func listenAddresses(text string) ([]netip.AddrPort, error) {
	if text == "" {
		return nil, nil
	}
	host, port, err := net.SplitHostPort(text)
	number, portErr := strconv.ParseUint(port, 10, 16)
	if err != nil || portErr != nil || number == 0 {
		return nil, fmt.Errorf("%q is not a listen address: use HOST:PORT, or :80 for all addresses", text)
	}
	hosts := []string{host}
	if host == "" {
		hosts = []string{"0.0.0.0"}
		if hasIPv6() {
			hosts = append(hosts, "::")
		}
	}
	var all []netip.AddrPort
	for _, host := range hosts {
		ip, err := netip.ParseAddr(host)
		if err != nil {
			return nil, fmt.Errorf("%q is not a listen address: %w", text, err)
		}
		all = append(all, netip.AddrPortFrom(ip, uint16(number)))
	}
	return all, nil
}

// hasIPv6 reports whether the kernel supports IPv6.
func hasIPv6() bool {
	l, err := net.Listen("tcp6", "[::1]:0")
	if err != nil {
		return false
	}
	_ = l.Close()
	return true
}
