package routes

import (
	"fmt"
	"maps"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/go-units"

	"github.com/gitswarm/gitswarm/internal/util/duration"
	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/swarm"
)

// redirect parses the redirect key. By default, clients are redirected to HTTPS.
func (e *httpEntry) redirect(route *swarm.Route, addresses []address) {
	text := e.text("redirect")
	switch text {
	case "false":
		return
	case "", "true", "https":
		route.Steps = append(route.Steps, swarm.RouteStep{Redirect: &swarm.RedirectStep{Scheme: "https", Permanent: true}})
		return
	}
	to, err := url.Parse(text)
	if err != nil || !isURL(text) {
		e.refuse(".redirect", "invalid URL %q; use a URL such as https://www.example.org, or false to also serve plain HTTP", text)
		return
	}
	step := swarm.RedirectStep{Pattern: `^https?://[^/]+(.*)$`, To: strings.ReplaceAll(text, "$", "$$")}
	if to.Path == "" {
		step.To += "${1}"
	}
	route.Steps = append(route.Steps, swarm.RouteStep{Redirect: &step})
	// The route needs an upstream only if it redirects to one of its own hosts. Requests for that
	// host are passed to the service.
	if !slices.ContainsFunc(addresses, func(a address) bool { return a.host == strings.ToLower(to.Hostname()) }) {
		route.Scheme = swarm.SchemeNone
	}
}

// identityHeaders matches the headers in which forward auth services return the user's identity.
const identityHeaders = `(?i)^(Remote|X-Auth|X-Authentik|X-Forwarded-(User|Email|Groups|Preferred-Username))`

// auth parses the `auth:` key. A URL selects forward auth. A mapping of users to hashes, or a list
// of htpasswd lines, selects basic auth.
func (e *httpEntry) auth(route *swarm.Route) {
	var users []string
	if mapping, ok := e.keys["auth"].(map[string]any); ok {
		for _, name := range slices.Sorted(maps.Keys(mapping)) {
			users = append(users, name+":"+scalar(mapping[name]))
		}
	} else {
		users = e.texts("auth")
	}
	switch _, given := e.keys["auth"]; {
	case !given:
	case len(users) == 1 && isURL(users[0]):
		route.Steps = append(route.Steps, swarm.RouteStep{Ask: &swarm.ForwardAuth{URL: users[0], Pattern: identityHeaders}})
	default:
		if err := checkUsers(users); err != nil {
			e.refuse(".auth", "%v", err)
		}
		route.Steps = append(route.Steps, swarm.RouteStep{Auth: &swarm.AuthStep{Users: users, Remove: true}})
	}
}

// allow parses the IP allowlist. It comes before any login, so that other clients cannot try passwords.
func (e *httpEntry) allow(route *swarm.Route) {
	if _, given := e.keys["allow"]; !given {
		return
	}
	clients := e.texts("allow")
	if len(clients) == 0 {
		e.refuse(".allow", "lists no client; use addresses or ranges such as [203.0.113.0/24]")
	}
	for _, client := range clients {
		if err := checkClient(client); err != nil {
			e.refuse(".allow", "%v", err)
		}
	}
	route.Steps = append(route.Steps, swarm.RouteStep{Allow: clients})
}

// sticky parses the sticky sessions key, which is a boolean or a cookie name.
func (e *httpEntry) sticky() *swarm.StickyCookie {
	switch name := e.text("sticky"); {
	case name == "" || name == "false":
		return nil
	case name == "true":
		return &swarm.StickyCookie{HTTPOnly: true, SameSite: "lax"}
	case !headerToken.MatchString(name):
		e.refuse(".sticky", "invalid cookie name %q; use true for the default name", name)
		return nil
	default:
		e.warnIfBool(".sticky", "cookie", name)
		return &swarm.StickyCookie{Name: name, HTTPOnly: true, SameSite: "lax"}
	}
}

// headers parses the `headers:` key. Its direct entries are response headers; request headers are
// nested under `request:`.
func (e *httpEntry) headers(route *swarm.Route) {
	given, ok := e.keys["headers"].(map[string]any)
	if !ok {
		if e.keys["headers"] != nil {
			e.refuse(".headers", "must be a mapping, such as {X-Frame-Options: DENY}")
		}
		return
	}
	step := swarm.HeadersStep{Request: map[string]string{}, Response: map[string]string{}}
	for _, name := range slices.Sorted(maps.Keys(given)) {
		to := step.Response
		below, nested := given[name].(map[string]any)
		switch {
		case nested && name == "request":
			to = step.Request
		case nested && name == "response":
		case nested:
			e.refuse(".headers."+name, "a header value cannot be a mapping; only request: and response: can contain headers")
			continue
		default:
			below = map[string]any{name: given[name]}
		}
		for _, header := range slices.Sorted(maps.Keys(below)) {
			value := scalar(below[header])
			if err := checkHeader(header, value); err != nil {
				e.refuse(".headers."+header, "%v", err)
			}
			to[headerName(header)] = value
		}
	}
	route.Steps = append(route.Steps, swarm.RouteStep{Headers: &step})
}

var (
	headerToken  = lazyregexp.New("^[A-Za-z0-9!#$%&'*+.^_`|~-]+$") // RFC 9110, 5.6.2
	controlBytes = lazyregexp.New(`[\x00-\x08\x0a-\x1f\x7f]`)
)

func checkHeader(name, value string) error {
	if !headerToken.MatchString(name) {
		return fmt.Errorf("%q is no name of a header", name)
	}
	if controlBytes.MatchString(value) {
		return fmt.Errorf("%s has a value with a line break or another control character", name)
	}
	return nil
}

// scalar returns the string form of a value, or "" for lists and mappings.
func scalar(value any) string {
	switch value.(type) {
	case nil, []any, map[string]any:
		return ""
	}
	return strings.TrimSpace(fmt.Sprint(value))
}

// text returns the value of a scalar key.
func (e *httpEntry) text(key string) string {
	switch e.keys[key].(type) {
	case []any, map[string]any:
		e.refuse("."+key, "must be a single value")
	}
	return scalar(e.keys[key])
}

// texts returns the values of a key that holds a scalar or a list.
func (e *httpEntry) texts(key string) (all []string) {
	items, ok := e.keys[key].([]any)
	if !ok {
		items = []any{e.keys[key]}
	}
	for _, item := range items {
		text := scalar(item)
		if text == "" && item != nil {
			e.refuse("."+key, "must be a string or a list of strings")
			continue
		}
		if text != "" {
			all = append(all, text)
		}
	}
	return all
}

func portNumber(text string) (uint16, error) {
	port, err := strconv.ParseUint(text, 10, 16)
	if err != nil || port == 0 {
		return 0, fmt.Errorf("is no port; write the one at which the service listens, such as 8080")
	}
	return uint16(port), nil
}

// size parses a size in bytes. As elsewhere in Compose, 20m, 20MB and 20MiB are equivalent.
func (e *httpEntry) size(key string) int64 {
	text := e.text(key)
	if text == "" {
		return 0
	}
	// An overflow gives the smallest or the largest int64, depending on the processor.
	if size, err := units.RAMInBytes(strings.Join(strings.Fields(text), " ")); err == nil && size > 0 && size < math.MaxInt64 {
		return size
	}
	e.refuse("."+key, "invalid size %q; use a value such as 20m", text)
	return 0
}

func (e *httpEntry) duration(key string) time.Duration {
	text := e.text(key)
	if text == "" {
		return 0
	}
	value, err := duration.ParseTimeout(text, 0)
	if err != nil {
		e.refuse("."+key, "invalid duration %q; use a value such as 30s", text)
	}
	return value
}
