package claims_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/manager/claims"
	"github.com/gitswarm/gitswarm/swarm"
)

// A site that a static option protects must not silently become public.
func TestLostWithTraefikReportsStaticOptions(t *testing.T) {
	traefikWith := func(command ...string) swarm.TaskSpec { return swarm.TaskSpec{Image: "traefik:v3", Command: command} }
	enabled := map[string]string{"Traefik.Enable": "TRUE"}
	for _, c := range []struct {
		desc   string
		task   swarm.TaskSpec
		labels map[string]string // labels of shop/web, which has a label route
		lost   string            // substring of the only line; empty if none is expected
	}{
		{desc: "options that need no replacement", task: traefikWith("--providers.docker=true", "--entrypoints.web.address=:80", "--log.level", "INFO")},
		{desc: "authentication for all routers", task: traefikWith("--entryPoints.websecure.http.middlewares=login@file"), lost: "proxy/traefik: entry point websecure has middlewares for all routers, which would have no effect; set them on each router: traefik.http.routers.NAME.middlewares=login@file"},
		{desc: "value in a separate argument", task: traefikWith("--entrypoints.web.http.middlewares", "login@file"), lost: "NAME.middlewares=login@file"},
		{desc: "started by a shell", task: traefikWith("sh", "-c", "exec traefik --entrypoints.web.http.middlewares='login@file'"), lost: "NAME.middlewares=login@file"},
		{desc: "environment variable with a renamed image", task: swarm.TaskSpec{Image: "proxy", Env: map[string]string{"TRAEFIK_ENTRYPOINTS_WEB_HTTP_MIDDLEWARES": "login@file"}}, lost: "NAME.middlewares=login@file"},
		{desc: "client certificates", task: traefikWith("--entrypoints.websecure.http.tls.options=clients@file"), lost: "NAME.tls.options=clients@file"},
		{desc: "redirect from HTTP to HTTPS", task: traefikWith("--entrypoints.web.http.redirections.entryPoint.to=websecure", "--entrypoints.web.http.redirections.entryPoint.scheme=https"), lost: "entry point web redirects all requests to websecure"},
		{desc: "service not exposed", task: traefikWith("--providers.swarm.exposedByDefault=false"), lost: "set traefik.enable=false on shop/web"},
		{desc: "all services exposed by label", task: traefikWith("--providers.swarm.exposedByDefault=false"), labels: enabled},
		{desc: "all services exposed by default", task: traefikWith("--providers.docker.exposedbydefault=true")},
		{desc: "constraints", task: traefikWith("--providers.docker.constraints=Label(`zone`,`public`)"), labels: enabled, lost: "only services that match Label(`zone`,`public`) have routes"},
		{desc: "options in a file", task: swarm.TaskSpec{Files: []swarm.File{{Target: "/etc/traefik/traefik.yml"}}}, lost: "options in /etc/traefik/traefik.yml are not read"},
		{desc: "options in a host directory", task: swarm.TaskSpec{Mounts: []swarm.Mount{{Target: "/etc/traefik/"}}}, lost: "options in /etc/traefik/ are not read"},
		{desc: "options in an explicit config file", task: traefikWith("--configFile=/srv/static.yml"), lost: "options in /srv/static.yml are not read"},
		{desc: "config file of another application", task: swarm.TaskSpec{Image: "prom/prometheus", Command: []string{"--configfile=/srv/static.yml"}}},
	} {
		web := swarm.Service{Name: "web", Labels: c.labels, Routes: labelled("shop.example.org")}
		lost := claims.LostWithTraefik([]*swarm.Stack{
			{Name: "proxy", Services: []swarm.Service{{Name: "traefik", Task: c.task}}},
			{Name: "shop", Services: []swarm.Service{web}},
			{Name: "shop", Services: []swarm.Service{web}}, // previous revision
		}, nil)
		if got := strings.Join(lost, "\n"); len(lost) > 1 || (got == "") != (c.lost == "") || !strings.Contains(got, c.lost) {
			t.Errorf("%s: got %q, want %q", c.desc, got, c.lost)
		}
	}
}

var update = flag.Bool("update", false, "update the table in docs/reference/traefik.md")

// TestTheManualHasEachStartOption keeps the table in docs/reference/traefik.md in sync with the
// messages for Traefik's static options.
func TestTheManualHasEachStartOption(t *testing.T) {
	name := filepath.Join("..", "..", "docs", "reference", "traefik.md")
	data, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	const head = "| Traefik option | Message |\n|---|---|\n"
	before, rest, found := strings.Cut(string(data), head)
	if !found {
		t.Fatalf("%s has no table of start options", name)
	}
	_, after, _ := strings.Cut(rest, "\n\n")
	var b strings.Builder
	for _, option := range []string{
		"--entrypoints.websecure.http.middlewares=login@docker", "--entrypoints.websecure.http.tls.options=clients@file",
		"--entrypoints.web.http.redirections.entrypoint.to=websecure", "--providers.swarm.exposedbydefault=false",
		"--providers.swarm.constraints=Label(`zone`,`public`)", "--configfile=/etc/traefik/traefik.yml",
	} {
		traefik := swarm.Service{Name: "traefik", Task: swarm.TaskSpec{Image: "traefik:v3", Command: []string{option}}}
		web := swarm.Service{Name: "web", Routes: labelled("shop.example.org")}
		lost := claims.LostWithTraefik([]*swarm.Stack{{Name: "proxy", Services: []swarm.Service{traefik}}, {Name: "shop", Services: []swarm.Service{web}}}, nil)
		if len(lost) != 1 {
			t.Fatalf("%s: got %q, want a line", option, lost)
		}
		quote := "`"
		if strings.Contains(option, quote) {
			quote = "``"
		}
		fmt.Fprintf(&b, "| %s | %s |\n", quote+option+quote, strings.TrimPrefix(lost[0], "proxy/traefik: "))
	}
	want := before + head + b.String() + "\n" + after
	if want == string(data) {
		return
	}
	if !*update {
		t.Fatalf("%s is out of date; run go test ./manager/claims -run Manual -update", name)
	}
	if err := os.WriteFile(name, []byte(want), 0o644); err != nil {
		t.Fatal(err)
	}
}

// A shared host is reported unless a grant allows the sharing.
func TestLostWithTraefikReportsSharedHosts(t *testing.T) {
	stack := func(name swarm.StackName, routes []swarm.Route) *swarm.Stack {
		return &swarm.Stack{Name: name, Services: []swarm.Service{{Name: "api", Routes: routes}, {Name: "web", Routes: routes}}}
	}
	both := []*swarm.Stack{stack("shop", labelled("Example.org")), stack("blog", labelled("example.org")), stack("alone", labelled("alone.example.org"))}
	lost := claims.LostWithTraefik(both, nil)
	if want := "host example.org: stacks blog, shop have routes for it, but only one would get it; allow sharing it with `gitswarm policy grant shop host-name example.org`"; len(lost) != 1 || lost[0] != want {
		t.Errorf("got  %q\nwant %q", lost, want)
	}
	if lost := claims.LostWithTraefik(both, []swarm.Grant{{Stack: "shop", Rule: claims.HostName, Value: "example.org"}}); len(lost) != 0 {
		t.Errorf("with the grant: %q", lost)
	}
	if lost := claims.LostWithTraefik([]*swarm.Stack{stack("shop", routesFor("example.org")), stack("blog", routesFor("example.org"))}, nil); len(lost) != 0 {
		t.Errorf("got %q for x-gitswarm.http routes, want none", lost)
	}
}

func labelled(host string) []swarm.Route {
	routes := routesFor(host)
	routes[0].Labels = true
	return routes
}
