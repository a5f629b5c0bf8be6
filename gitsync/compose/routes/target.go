package routes

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// target holds the load balancer options under traefik.http.services.NAME.
type target struct {
	*component
	port             uint16
	scheme           swarm.RouteScheme
	cookie           *swarm.StickyCookie
	check            swarm.RouteCheck
	unsupportedCheck bool // the health check uses an option that is not supported
	passHostHeader   bool
	cookieLifetime   int
	middlewares      []string
}

func (t *target) sticky() *swarm.StickyCookie {
	if t.cookie == nil {
		t.cookie = &swarm.StickyCookie{}
	}
	return t.cookie
}

func enableSticky(t *target, _ setting) error {
	t.sticky()
	return nil
}

func markUnsupportedCheck(t *target, _ setting) error {
	t.unsupportedCheck = true
	return nil
}

var targetOptions = []option[target]{
	{path: "loadbalancer.server.port", parse: func(t *target, s setting) error {
		if s.Value == "" { // use the exposed port
			return nil
		}
		var err error
		if t.port, err = portNumber(s.Value); err != nil {
			return fmt.Errorf("is %q: %w", s.Value, err)
		}
		return nil
	}},
	{path: "loadbalancer.server.scheme", parse: func(t *target, s setting) error {
		t.scheme = swarm.RouteScheme(strings.ToLower(s.Value))
		if !slices.Contains([]swarm.RouteScheme{"", swarm.SchemeHTTP, swarm.SchemeHTTPS, swarm.SchemeH2C}, t.scheme) {
			return fmt.Errorf("is %q; write http, https or h2c", s.Value)
		}
		return nil
	}},
	{path: "loadbalancer.server.url", class: swarm.Refused, text: "leads away from the service; write the label at the service that is meant, with server.port"},
	{path: "loadbalancer.server.weight", class: swarm.Honoured, text: "all replicas have equal weight"},
	{path: "loadbalancer.server.preservepath", class: swarm.Honoured, text: "the path is always preserved"},
	{path: "loadbalancer.sticky", parse: enableSticky},
	{path: "loadbalancer.sticky.cookie", parse: enableSticky},
	{path: "loadbalancer.sticky.cookie.name", parse: text(func(t *target) *string { return &t.sticky().Name })},
	{path: "loadbalancer.sticky.cookie.secure", parse: toggle(func(t *target) *bool { return &t.sticky().Secure })},
	{path: "loadbalancer.sticky.cookie.httponly", parse: toggle(func(t *target) *bool { return &t.sticky().HTTPOnly })},
	{path: "loadbalancer.sticky.cookie.samesite", parse: func(t *target, s setting) error {
		t.sticky().SameSite = strings.ToLower(s.Value)
		return nil
	}},
	{path: "loadbalancer.sticky.cookie.maxage", parse: number(func(t *target) *int { return &t.cookieLifetime })},
	{path: "loadbalancer.sticky.cookie.path", class: swarm.Warned, text: "the cookie applies to the whole host"},
	{path: "loadbalancer.sticky.cookie.domain", class: swarm.Warned, text: "the cookie applies to a single host"},
	{path: "loadbalancer.healthcheck.path", parse: text(func(t *target) *string { return &t.check.Path })},
	{path: "loadbalancer.healthcheck.interval", parse: timeout(func(t *target) *time.Duration { return &t.check.Interval })},
	{path: "loadbalancer.healthcheck.timeout", parse: timeout(func(t *target) *time.Duration { return &t.check.Timeout })},
	{path: "loadbalancer.healthcheck.status", parse: number(func(t *target) *int { return &t.check.Status })},
	{path: "loadbalancer.healthcheck.followredirects", class: swarm.Honoured, text: "a redirect counts as healthy"},
	{path: "loadbalancer.healthcheck.unhealthyinterval", class: swarm.Honoured, text: "a failing replica is checked again soon, and after interval at the latest"},
	{path: "loadbalancer.healthcheck.", parse: markUnsupportedCheck},
	{path: "loadbalancer.passivehealthcheck.", class: swarm.Honoured, text: "replicas that refuse connections are temporarily skipped"},
	{path: "loadbalancer.passhostheader", parse: toggle(func(t *target) *bool { return &t.passHostHeader })},
	{path: "loadbalancer.responseforwarding.", class: swarm.Honoured, text: "responses are streamed"},
	{path: "loadbalancer.strategy", class: swarm.Honoured, text: "requests are balanced across all replicas"},
	{path: "loadbalancer.serverstransport", class: swarm.Warned, text: "replica certificates are not verified, and no client certificate is sent"},
	{path: "middlewares", parse: list(func(t *target) *[]string { return &t.middlewares })},
}

// finishTarget combines related options and warns about those that have no effect.
func (t *labelResolver) finishTarget(to *target) {
	if !to.enabled("loadbalancer.sticky") || !to.enabled("loadbalancer.sticky.cookie") {
		to.cookie = nil
	}
	if to.cookie != nil {
		to.cookie.MaxAge = time.Duration(max(to.cookieLifetime, 0)) * time.Second
		if site := to.cookie.SameSite; site != "" && !slices.Contains([]string{"none", "lax", "strict"}, site) {
			t.warn(to.find("loadbalancer.sticky.cookie.samesite"), "has no effect: must be none, lax or strict")
			to.cookie.SameSite = ""
		}
	}
	if !to.passHostHeader {
		t.warn(to.find("loadbalancer.passhostheader"), "has no effect: replicas always receive the client's Host header")
	}
	for _, s := range to.settings {
		if strings.HasPrefix(s.path, "loadbalancer.healthcheck.") && to.unsupportedCheck {
			t.warn(s, "has no effect because route health checks only support plain GET requests to the service's port; the replicas' own health checks are used instead")
			to.check = swarm.RouteCheck{}
			break
		}
	}
}

// applyTo copies the upstream settings of t to route.
func (t *target) applyTo(route *swarm.Route) {
	route.Port, route.Scheme, route.Sticky = t.port, t.scheme, t.cookie
	if route.Scheme == swarm.SchemeHTTP {
		route.Scheme = ""
	}
	if t.check.Path != "" {
		check := t.check
		route.Check = &check
	}
}
