package manager

import (
	"slices"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/certificates"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// builtSite returns the files of a stack with one built service for each host.
func builtSite(stack string, hosts map[string]string) map[string]string {
	compose := "services:\n"
	for service, host := range hosts {
		compose += "  " + service + ": {build: app, deploy: {update_config: {monitor: 0s}}, x-gitswarm: {http: {host: " + host + ", port: 80}}}\n"
	}
	return map[string]string{stack + "/compose.yaml": compose, stack + "/app/Dockerfile": "FROM scratch\n"}
}

// untilHostsOf waits until the routes of a stack need certificates for exactly the given hosts.
func (s *site) untilHostsOf(stack swarm.StackName, hosts ...string) {
	s.Helper()
	s.until(string(stack)+" has its routes", func(v *store.View) bool { return slices.Equal(certificates.HostsOf(v.EndpointsOf(stack)), hosts) })
}

func TestPreviewIsRoutedWhileItsFirstImageBuilds(t *testing.T) {
	s := newSite(t)
	previews, _ := s.withPreviews()
	s.image("1")
	s.push(map[string]string{"gitswarm.yaml": allowPreviews, "shop/compose.yaml": web("1", "")})
	s.healthy("shop")
	apply := func(files map[string]string) {
		_, err := previews.ApplyPreview(t.Context(), control.PreviewOrder{Name: "pr-1", Ref: s.pullRequest("feature", files)}, "ben")
		must(t, err)
	}

	apply(builtSite("shop", map[string]string{"old": "old.example.org"}))
	s.untilHostsOf("pr-1-shop", "pr-1.old.example.org")
	endpoint, _ := s.config.Store.View().Endpoint("pr-1-shop/old")
	for _, route := range endpoint.Routes {
		if route.Port != 0 && route.Sealed == "" && !slices.ContainsFunc(route.Steps, func(step swarm.RouteStep) bool { return step.Auth != nil }) {
			t.Errorf("route %s has no login", route.Name)
		}
	}

	apply(builtSite("shop", map[string]string{"web": "shop.example.org"}))
	s.untilHostsOf("pr-1-shop", "pr-1.shop.example.org")
	if record := s.record("pr-1-shop"); !record.AwaitsBuild() {
		t.Fatalf("the preview does not await its build: %+v", record.Problem)
	}

	apply(map[string]string{"shop/compose.yaml": web("1", withData)})
	s.healthy("pr-1-shop")
	if endpoint, _ := s.config.Store.View().Endpoint("pr-1-shop/web"); len(endpoint.VIPs) == 0 || len(endpoint.Routes) == 0 {
		t.Errorf("after the first deployment, the endpoint is %+v", endpoint)
	}
}

func TestPreviewThatBuildsTakesNoDomainOfAnotherStack(t *testing.T) {
	s := newSite(t)
	previews, _ := s.withPreviews()
	s.image("1")
	files := builtSite("next", map[string]string{"web": "pr-1.next.example.org"}) // not routed before its build
	files["gitswarm.yaml"] = "previews: {host: \"{name}.{host}\"}\n"
	files["shop/compose.yaml"] = web("1", "")
	s.push(files)
	s.healthy("shop")

	commit := s.pullRequest("feature", builtSite("blog", map[string]string{"b": "next.example.org", "c": "free.example.org"}))
	_, err := previews.ApplyPreview(t.Context(), control.PreviewOrder{Name: "pr-1", Ref: commit}, "ben")
	must(t, err)
	s.untilHostsOf("pr-1-blog", "pr-1.free.example.org")

	_, err = previews.EndPreview(t.Context(), "", "pr-1", "ben")
	must(t, err)
	s.waitForRemoval("pr-1-blog")
	s.untilHostsOf("pr-1-blog")
}
