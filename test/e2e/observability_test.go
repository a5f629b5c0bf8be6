package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// TestObservabilityExampleScrapesCluster runs a real Prometheus that scrapes the daemon, loads the
// alert rules and evaluates every dashboard query. The test app replaces Grafana, which Debian does
// not package.
func TestObservabilityExampleScrapesCluster(t *testing.T) {
	must(t, shared.PushMonitoring(t.Context()))
	ports := freePorts(t, 2)
	metricsPort, apiPort := ports[0], ports[1]
	override := fmt.Sprintf(`services:
  prometheus:
    image: REGISTRY/prometheus:debian
    ports: ["%d:9090"]
    healthcheck: {test: [CMD, busybox, wget, -qO-, "http://127.0.0.1:9090/-/ready"], interval: 1s}
  grafana: {image: "REGISTRY/app:v1", healthcheck: {disable: true}, ports: !reset []}
`, apiPort)
	w := deployExample(t, "observability", "monitoring", override, func(w *world) map[string]string {
		w.Daemon().Stop()
		_, err := w.StartDaemon(t.Context(), "--metrics-listen", fmt.Sprintf("0.0.0.0:%d", metricsPort))
		must(t, err)
		if output, exit := w.RunWith(t.Context(), strings.NewReader("a password"), "secret", "set", "grafana-password"); exit != 0 {
			t.Fatal(output)
		}
		config, err := os.ReadFile(filepath.Join("..", "..", "examples", "observability", "monitoring", "prometheus", "prometheus.yml"))
		must(t, err)
		return map[string]string{
			"monitoring/prometheus/prometheus.yml": strings.ReplaceAll(string(config), "15s", "1s"),
			"monitoring/prometheus/machines.yml":   fmt.Sprintf("- targets: [\"node:%d\"]\n", metricsPort),
		}
	})
	prom := prometheus{t, fmt.Sprintf("http://127.0.0.1:%d/api/v1/", apiPort)}
	for _, expr := range []string{
		`gitswarm_task_memory_bytes{service="monitoring/prometheus"} > 1e6`,
		`up{job="gitswarm"} == 1`, `gitswarm_leader == 1`, `gitswarm_task_cpu_seconds_total{slot="1"} > 0`,
		`gitswarm_rollouts_total{stack="monitoring",phase="healthy"} == 1`,
		`gitswarm_commit_stage_seconds_count{stack="monitoring",stage="healthy"} == 1`,
		`swarm_manager_tasks_total{state="running"} == 2`, `swarm_manager_nodes{state="ready"} == 1`, `swarm_manager_services_total == 2`,
		`swarm_manager_secrets_total == 1`, `gitswarm_leader * on (instance) group_left (node_id) swarm_node_info{node_id=~"[0-9a-z]{25}"}`,
	} {
		w.until(expr, func() bool { return prom.query(expr) > 0 }) // the scrape interval is 1s
	}
	prom.checkDashboards()
	prom.checkAlerts()
}

// prometheus is a client of the Prometheus HTTP API.
type prometheus struct {
	t   *testing.T
	url string
}

func (p prometheus) get(path string, data any) {
	p.t.Helper()
	client := http.Client{Timeout: 10 * time.Second}
	response, err := client.Get(p.url + path)
	must(p.t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	must(p.t, err)
	if response.StatusCode != http.StatusOK {
		p.t.Fatalf("%s: %s\n%s", path, response.Status, text)
	}
	must(p.t, json.Unmarshal(text, &struct{ Data any }{data}))
}

// query returns the number of series that expression yields.
func (p prometheus) query(expression string) int {
	p.t.Helper()
	var found struct{ Result []any }
	p.get("query?query="+url.QueryEscape(expression), &found)
	return len(found.Result)
}

// checkDashboards checks that the queries of all dashboard panels return data.
func (p prometheus) checkDashboards() {
	files, err := filepath.Glob(filepath.Join("..", "..", "examples", "observability", "monitoring", "dashboards", "*.json"))
	must(p.t, err)
	variables := strings.NewReplacer("$__rate_interval", "1m", "$stack", "monitoring", "$service", ".*")
	for _, file := range files {
		text, err := os.ReadFile(file)
		must(p.t, err)
		var dashboard struct {
			Panels []struct {
				Title   string
				Targets []struct{ Expr string }
			}
		}
		must(p.t, json.Unmarshal(text, &dashboard))
		for _, panel := range dashboard.Panels {
			for _, target := range panel.Targets {
				if strings.Contains(target.Expr, "_http_") || strings.Contains(target.Expr, "_volume_") {
					p.query(variables.Replace(target.Expr)) // there is no HTTP traffic and no backup, so the query only has to be valid
					continue
				}
				expr := fmt.Sprintf("%s: panel %s has data: %s", filepath.Base(file), panel.Title, target.Expr)
				must(p.t, lab.Poll(p.t.Context(), time.Minute, expr, func() bool { return p.query(variables.Replace(target.Expr)) > 0 }))
			}
		}
	}
}

// checkAlerts waits until every alert rule has been evaluated, and fails if one has an error or
// fires.
func (p prometheus) checkAlerts() {
	err := lab.Poll(p.t.Context(), time.Minute, "every rule has been evaluated", func() bool {
		var rules struct {
			Groups []struct {
				Rules []struct{ Name, Health, LastError, State string }
			}
		}
		p.get("rules", &rules)
		if len(rules.Groups) != 1 || len(rules.Groups[0].Rules) < 8 {
			p.t.Fatalf("unexpected rules: %+v", rules)
		}
		for _, rule := range rules.Groups[0].Rules {
			if rule.Health == "err" || rule.State == "firing" {
				p.t.Fatalf("%s is %s: %s", rule.Name, rule.State, rule.LastError)
			}
			if rule.Health != "ok" {
				return false
			}
		}
		return true
	})
	must(p.t, err)
}
