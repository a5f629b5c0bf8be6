package routes

import (
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// maxPageListItems limits the lists of error_page and maintenance, which every route repeats.
const maxPageListItems = 32

// nestedKeys describes the keys of the mappings in an entry of x-gitswarm.http.
var nestedKeys = map[string][]struct{ name, text string }{
	"error_page": {
		{"file", "the page for the proxy's own errors: 500, 502, 503 and 504"},
		{"upstream_status", "responses of the service to replace too, such as `[404, 502-504]` or `5xx`"},
	},
	"maintenance": {
		{"enabled", "`true` responds with 503 instead of forwarding requests"},
		{"file", "the page to show during maintenance"},
		{"allow", "client addresses and CIDR ranges that still reach the service"},
		{"retry_after", "the value of Retry-After, such as `30m`"},
	},
}

// NativeKeys maps the keys of an x-gitswarm.http entry to their descriptions. If parent is not
// empty, it returns the keys below that one.
func NativeKeys(parent string) map[string]string {
	if parent == "" {
		return maps.Clone(nativeKeys)
	}
	keys := map[string]string{}
	for _, key := range nestedKeys[parent] {
		keys[key.name] = key.text
	}
	return keys
}

// options returns a parser for the mapping under key. A single value stands for the first of the
// valid keys.
func (e *httpEntry) options(key string) *httpEntry {
	var valid []string
	for _, nested := range nestedKeys[key] {
		valid = append(valid, nested.name)
	}
	keys, ok := e.keys[key].(map[string]any)
	if !ok {
		keys = map[string]any{valid[0]: e.keys[key]}
	}
	nested := *e
	nested.parent, nested.key, nested.keys = e, e.key+"."+key, keys
	for _, name := range slices.Sorted(maps.Keys(keys)) {
		if !slices.Contains(valid, name) {
			nested.refuse("."+name, "unknown key; valid keys are %s", strings.Join(valid, ", "))
		} else if list, _ := keys[name].([]any); len(list) > maxPageListItems {
			nested.refuse("."+name, "has more than %d items; combine them into ranges", maxPageListItems)
		}
	}
	return &nested
}

// file parses the name of a page and returns the reference to its content.
func (e *httpEntry) file() swarm.Digest {
	name := e.text("file")
	if name == "" || e.loadPage == nil {
		return swarm.Digest(name)
	}
	return e.loadPage(e.rule(".file"), name)
}

// errorPage parses the `error_page:` key, which is a file name or a mapping.
func (e *httpEntry) errorPage() (page swarm.ErrorPage) {
	if _, given := e.keys["error_page"]; !given {
		return page
	}
	options := e.options("error_page")
	if page.Page = options.file(); page.Page == "" {
		options.refuse("", "a file is required; use error_page: error.html")
	}
	for _, text := range options.texts("upstream_status") {
		statuses, ok := parseStatusRange(text)
		if !ok {
			options.refuse(".upstream_status", "invalid status %q; use codes from 400 to 599, such as 404, 502-504 or 5xx", text)
		}
		page.Upstream = append(page.Upstream, statuses)
	}
	return page
}

func parseStatusRange(text string) (r swarm.StatusRange, ok bool) {
	from, to, isRange := strings.Cut(text, "-")
	if class, isClass := strings.CutSuffix(strings.ToLower(text), "xx"); isClass {
		from, to = class+"00", class+"99"
	} else if !isRange {
		to = from
	}
	r.From, _ = strconv.Atoi(strings.TrimSpace(from)) // an invalid number is out of range
	r.To, _ = strconv.Atoi(strings.TrimSpace(to))
	return r, 400 <= r.From && r.From <= r.To && r.To <= 599
}

// maintenance parses the `maintenance:` key, which is a boolean or a mapping. The options are
// checked even while maintenance is off, so that a mistake does not surface when it is needed.
func (e *httpEntry) maintenance() (off swarm.Maintenance) {
	if _, given := e.keys["maintenance"]; !given {
		return off
	}
	options := e.options("maintenance")
	on := swarm.Maintenance{Enabled: true, Page: options.file(), Allow: options.texts("allow"), RetryAfter: options.limit("retry_after")}
	for _, text := range on.Allow {
		if _, err := netip.ParsePrefix(text); err == nil {
			continue
		}
		if address, err := netip.ParseAddr(text); err != nil || address.Zone() != "" {
			options.refuse(".allow", "invalid address %q; use an IP address or a range such as 203.0.113.0/24", text)
		}
	}
	enabled, ok := normalizeBool(options.keys["enabled"]).(bool)
	if !ok {
		options.refuse(".enabled", "must be true or false, as in maintenance: {enabled: true, file: maintenance.html}")
	}
	if enabled {
		return on
	}
	return off
}
