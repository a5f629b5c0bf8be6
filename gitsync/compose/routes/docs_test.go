package routes

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/closedroute"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestTheManualHasEachKey(t *testing.T) {
	name := filepath.Join("..", "..", "..", "docs", "guides", "https.md")
	data, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	const head = "| key of `http` | description |\n|---|---|\n"
	before, rest, found := strings.Cut(string(data), head)
	if !found {
		t.Fatalf("%s has no table of keys", name)
	}
	_, after, _ := strings.Cut(rest, "\n\n")
	var b strings.Builder
	for _, key := range slices.Sorted(maps.Keys(nativeKeys)) {
		fmt.Fprintf(&b, "| `%s` | %s |\n", key, nativeKeys[key])
	}
	want := before + head + b.String() + "\n" + after
	if want == string(data) {
		return
	}
	if !*update {
		t.Fatalf("%s is out of date; run go test ./gitsync/compose/routes -run Manual -update", name)
	}
	if err := os.WriteFile(name, []byte(want), 0o644); err != nil {
		t.Fatal(err)
	}
}

// This test checks that the tables in docs/reference/traefik.md match how
// labels are handled; -update regenerates them. The text before the tables is not generated.
func TestTheManualHasEachDifferenceFromTraefik(t *testing.T) {
	name := filepath.Join("..", "..", "..", "docs", "reference", "traefik.md")
	data, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	const mark = "## Labels that keep a route closed\n"
	before, after, found := strings.Cut(string(data), mark)
	if !found {
		t.Fatalf("%s has no line %q", name, mark)
	}
	var b strings.Builder
	for _, section := range []struct {
		class swarm.Class
		head  string
	}{
		{swarm.Refused, "\nRequests for the route get status 503 until the label is fixed. If the problem is in `entrypoints`, the route matches no requests: they go to another matching route or get status 404, and `gitswarm route check` reports that no route matches. `gitswarm status` shows the label.\n"},
		{swarm.Warned, "\n## Labels without effect\n"},
		{swarm.Honoured, "\n## Labels that are not needed\n\nThese labels request behaviour that gitswarm provides by default.\n"},
	} {
		fmt.Fprintf(&b, "%s\n| Label | Message |\n|---|---|\n", section.head)
		for _, line := range append(examples(t, section.class), optionLines(section.class)...) {
			fmt.Fprintln(&b, line)
		}
	}
	if after == b.String() {
		return
	}
	if !*update {
		t.Fatalf("%s is out of date; run go test ./gitsync/compose/routes -run Manual -update", name)
	}
	if err := os.WriteFile(name, []byte(before+mark+b.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}

func optionLines(class swarm.Class) (lines []string) {
	if class == swarm.Refused {
		lines = []string{manualLine("traefik.http.routers.NAME.rule", fmt.Sprintf("longer than %d characters, or with a regular expression longer than %d; split it into several routers", maxRule, maxRegexp))}
	}
	all := rows()
	for _, row := range all {
		whole := func(other optionRow) bool { return other.path == row.path+"." && other.text == row.text }
		if row.class != class || slices.ContainsFunc(all, whole) {
			continue
		}
		if strings.HasSuffix(row.path, ".") {
			row.path += "…"
		}
		lines = append(lines, manualLine(row.path, closedroute.Explain(row.text)))
	}
	return lines
}

func manualLine(label, text string) string {
	quote := "`"
	if strings.Contains(label, quote) {
		quote = "``"
	}
	return "| " + quote + label + quote + " | " + strings.ReplaceAll(text, "|", `\|`) + " |"
}

// examples returns table rows for labels that differ from Traefik only for certain values. The
// first label of each case is shown as the example. The other labels are needed for the first to
// take effect.
func examples(t *testing.T, class swarm.Class) (lines []string) {
	const rule = "traefik.http.routers.web.rule=Host(`shop.example.org`)"
	given := map[swarm.Class][][]string{
		swarm.Refused: {
			{"traefik.http.routers.web.entrypoints=internal", rule},
			{"traefik.http.routers.web.entrypoints=web", "traefik.http.routers.web.tls=true", rule},
			{"traefik.http.routers.web.middlewares=login@file", rule},
			{"traefik.http.routers.web.middlewares=login@swarm", rule},
			{"traefik.http.middlewares.hosts.headers.allowedhosts=www.example.org", "traefik.http.routers.web.middlewares=hosts", rule},
			{"traefik.http.routers.web.service=api@internal", rule},
			{"traefik.http.routers.web.service=old@file", rule},
			{"traefik.http.routers.web.service=blog", rule},
			{"traefik.http.routers.web.tls.options=clients@file", rule},
			{"traefik.http.routers.web.tls=true"},
			{"traefik.constraint-label=internal", rule},
		},
		swarm.Warned: {
			{"traefik.http.routers.web.entrypoints=web,metrics", rule},
			{"traefik.http.routers.web.middlewares=https-redirect@file", rule},
			{"traefik.http.services.web.loadbalancer.passhostheader=false", rule},
			{"traefik.http.services.web.loadbalancer.healthcheck.port=9090", rule},
			{"traefik.tcp.routers.db.rule=HostSNI(`*`)"},
			{"traefik.udp.services.dns.loadbalancer.server.port=53"},
			{"traefik.tls.stores.default.defaultgeneratedcert.resolver=le"},
		},
	}
	for _, texts := range given[class] {
		service := Given{Service: "web"}
		for _, text := range texts {
			name, value, _ := strings.Cut(text, "=")
			service.Labels = append(service.Labels, Label{Name: name, Value: value})
		}
		routes, findings := Read("shop", []Given{service})
		closed := slices.ContainsFunc(routes["web"], func(r swarm.Route) bool { return r.Closed != "" })
		if len(findings) != 1 || closed != (class == swarm.Refused) {
			t.Errorf("%s: closed %t, %v", texts[0], closed, findings)
			continue
		}
		text, _, _ := strings.Cut(findings[0].Text, "; the route is closed until ")
		lines = append(lines, manualLine(texts[0], strings.TrimPrefix(strings.TrimPrefix(text, "has no effect: "), "has no effect ")))
	}
	return lines
}
