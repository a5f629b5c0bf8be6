package routes

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/boolean"
	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
)

// staticConfig holds the static configuration of the Traefik service in a stack. It includes only
// the settings that affect how labels are interpreted.
type staticConfig struct {
	entries     map[string]*entryPoint // keyed by lower-case name
	public      bool                   // published on port 80 or 443
	onlyEnabled bool                   // exposedbydefault is false, so traefik.enable=true is required
	constraints []string
}

// entryPoint is a Traefik listener, with the settings that it applies to all requests regardless of
// labels.
type entryPoint struct {
	port        uint16 // port published on all node addresses, or 0
	bound       bool   // bound to a single address
	asDefault   bool   // used by routers that list no entry points
	redirected  bool   // redirects clients to HTTPS
	middlewares []string
	options     string // TLS options, which may require client certificates
}

// restricted reports whether the entry point may restrict access. It does so if it has TLS options
// or middlewares, or if it has a conventional name such as "web" but listens on only one address.
func (e *entryPoint) restricted(name string) bool {
	return e.bound && conventionalPort(name) > 0 || e.options != "" || len(e.middlewares) > 0
}

// findStaticConfig returns the configuration of the Traefik service that is published on port 80 or
// 443. If there are several such services, or none, the labels could be meant for any Traefik
// service. In that case it combines the access restrictions of all candidates.
func findStaticConfig(services []Given) staticConfig {
	var all, public []staticConfig
	for _, from := range services {
		config, ok := from.parseStaticConfig()
		if ok {
			all = append(all, config)
		}
		if config.public {
			public = append(public, config)
		}
	}
	switch {
	case len(public) == 1:
		return public[0]
	case len(public) > 1:
		all = public
	case len(all) == 0:
		return staticConfig{}
	}
	merged := staticConfig{entries: make(map[string]*entryPoint), onlyEnabled: true}
	for _, config := range all {
		merged.onlyEnabled = merged.onlyEnabled && config.onlyEnabled
		for name, entry := range config.entries {
			if len(all) == 1 || entry.restricted(name) {
				merged.entries[name] = entry
			}
		}
	}
	return merged
}

// parseStaticConfig parses a service's startup options as Traefik's static configuration. It
// returns false if they are not Traefik options.
func (g Given) parseStaticConfig() (config staticConfig, ok bool) {
	config.entries = make(map[string]*entryPoint)
	for _, o := range g.Started {
		words := strings.SplitN(o.Name, ".", 3)
		switch {
		case len(words) == 3 && words[0] == "entrypoints":
			ok = true
			if config.entries[words[1]] == nil {
				config.entries[words[1]] = new(entryPoint)
			}
			config.entries[words[1]].setOption(words[2], o.Value, g.Published)
		case words[0] == "providers" && len(words) > 1 && (words[1] == "docker" || words[1] == "swarm"):
			ok = true
			switch strings.Join(words[2:], "") {
			case "constraints":
				if o.Value != "" {
					config.constraints = append(config.constraints, o.Value)
				}
			case "exposedbydefault":
				config.onlyEnabled = config.onlyEnabled || boolean.IsFalse(o.Value)
			}
		}
	}
	for _, entry := range config.entries {
		config.public = config.public || entry.port == 80 || entry.port == 443
	}
	return config, ok
}

func (e *entryPoint) setOption(option, value string, published map[uint16]uint16) {
	switch {
	case option == "address":
		e.port, e.bound = publicPort(value, published)
	case option == "asdefault":
		e.asDefault = boolean.IsTrue(value)
	case option == "http.redirections.entrypoint.to":
		e.redirected = value != ""
	case strings.HasPrefix(option, "http.middlewares"): // a list from a file is formatted as [a b], not a,b
		e.middlewares = append(e.middlewares, strings.FieldsFunc(value, func(r rune) bool { return strings.ContainsRune("[], ", r) })...)
	case option == "http.tls.options" && value != "default":
		e.options = value
	}
}

// publicPort returns the published port of an entry point, or 0 if the port is not published on all
// of a node's addresses. The second result reports whether the entry point is bound to a single
// address.
func publicPort(address string, published map[uint16]uint16) (port uint16, bound bool) {
	address, _, _ = strings.Cut(address, "/tcp")
	at := strings.LastIndexByte(address, ':')
	containerPort, err := strconv.ParseUint(address[at+1:], 10, 16)
	if err != nil || at < 0 {
		return 0, false
	}
	if host := strings.Trim(address[:at], "[]"); host != "" {
		if ip, err := netip.ParseAddr(host); err != nil || !ip.IsUnspecified() {
			return 0, true
		}
	}
	port, known := published[uint16(containerPort)]
	return port, known && port == 0
}

// defines reports whether the configuration defines the entry point.
func (s staticConfig) defines(entry string) bool { return s.entries[strings.ToLower(entry)] != nil }

// entry returns the named entry point, or an empty one if it is not defined.
func (s staticConfig) entry(name string) *entryPoint {
	return cmp.Or(s.entries[strings.ToLower(name)], new(entryPoint))
}

// port returns 80 for an HTTP entry point, 443 for an HTTPS one, and 0 otherwise. If a public
// Traefik service in the file defines the entry point, its published port is used. Otherwise the
// port is inferred from the entry point's name.
func (s staticConfig) port(name string) uint16 {
	entry := s.entry(name)
	switch {
	case entry.bound:
		return 0
	case !s.public || !s.defines(name):
		return conventionalPort(name)
	case entry.port == 80 || entry.port == 443:
		return entry.port
	}
	return 0
}

func conventionalPort(name string) uint16 {
	plain := strings.NewReplacer("-", "", "_", "").Replace(strings.ToLower(name))
	switch {
	case slices.Contains(httpsEntryPoints, plain):
		return 443
	case slices.Contains(httpEntryPoints, plain):
		return 80
	}
	return 0
}

// defaults returns the default entry points, which apply to routers that do not list any. It
// returns nil if no entry point restricts access; those routers then serve both HTTP and HTTPS.
func (s staticConfig) defaults() (names []string) {
	restricted, chosen := false, false
	for name, entry := range s.entries {
		restricted, chosen = restricted || entry.restricted(name), chosen || entry.asDefault
	}
	for _, name := range slices.Sorted(maps.Keys(s.entries)) {
		if restricted && s.entries[name].asDefault == chosen {
			names = append(names, name)
		}
	}
	return names
}

// redirects reports whether an HTTP entry point redirects all clients to HTTPS.
func (s staticConfig) redirects() bool {
	for name, entry := range s.entries {
		if entry.redirected && s.port(name) == 80 {
			return true
		}
	}
	return false
}

var constraint = lazyregexp.New("^(!?)Label\\(\\s*[`\"]([^`\"]+)[`\"]\\s*,\\s*[`\"]([^`\"]*)[`\"]\\s*\\)$")

// matchesConstraints reports whether labels satisfy the provider constraints. The second result is
// false if there are no constraints or they cannot be evaluated. Only Label terms joined by && and
// || are supported.
func (s staticConfig) matchesConstraints(labels []Label) (matches, known bool) {
	for _, expression := range s.constraints {
		satisfied := false
		for alternative := range strings.SplitSeq(expression, "||") {
			all := true
			for term := range strings.SplitSeq(alternative, "&&") {
				words := constraint.FindStringSubmatch(strings.TrimSpace(term))
				if words == nil {
					return false, false
				}
				has := slices.ContainsFunc(labels, func(l Label) bool { return l.Name == words[2] && l.Value == words[3] })
				all = all && has == (words[1] == "")
			}
			satisfied = satisfied || all
		}
		if !satisfied {
			return false, true
		}
	}
	return len(s.constraints) > 0, len(s.constraints) > 0
}
