package main

import (
	"strings"
	"sync"
	"text/template"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// Names and ports of the workload.
const (
	webStack      = "shop"
	databaseStack = "ledger"
	volume        = "ledger/data"
	dataDir       = "/var/lib/postgresql/data"
	hostName      = "shop.example.org"
	webPort       = "8080"
	relayPort     = "8081"
	databasePort  = "5432"
)

// The "relay" service runs on every node and forwards requests to the "web" service by name.
//
// The database mounts its volume for a few seconds before it accepts connections, as if it were
// replaying its log. Its start script repeats an interrupted initdb, and removes the empty lock
// file that a full disk leaves behind. Those failures would not be caused by gitswarm.
var stackFiles = template.Must(template.New("").Parse(`
{{define "shop" -}}
services:
  web:
    image: {{.Registry}}/app:v{{.Web}}
    environment: [{{.Defect}}]
    ports: ["` + webPort + `:8080"]
    healthcheck: {test: [CMD, /app, health], interval: 3s, timeout: 10s, retries: 2, start_period: 6s, start_interval: 1s}
    deploy: {replicas: 2, update_config: {order: start-first, monitor: 1s}, rollback_config: {monitor: 1s}}
{{- if .Routes}}
    x-gitswarm: {http: {host: ` + hostName + `, port: 8080}}
{{- end}}
  relay:
    image: {{.Registry}}/app:v1
    ports: [{target: 8080, published: ` + relayPort + `, mode: host}]
    deploy: {mode: global, update_config: {monitor: 1s}}
{{end}}
{{define "ledger" -}}
services:
  db:
    image: {{.Registry}}/postgres:debian
    entrypoint:
      - sh
      - -ec
      - |
        trap exit INT
        [ -e $$PGDATA/initialized ] || { rm -rf $$PGDATA/*; docker-entrypoint.sh postgres --version; touch $$PGDATA/initialized; }
        sleep 4 & wait
        rm -f $$PGDATA/postmaster.pid
        exec docker-entrypoint.sh postgres -c shared_buffers=16MB
    environment: {POSTGRES_USER: chaos, POSTGRES_PASSWORD: chaos, RELEASE: "{{.Database}}"}
    ports: ["` + databasePort + `:5432"]
    volumes: ["data:` + dataDir + `"]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 3s, timeout: 10s, retries: 3, start_period: 2m, start_interval: 1s}
    deploy: {update_config: {monitor: 1s}, rollback_config: {monitor: 1s}}
{{- if .Backups}}
    x-gitswarm: {backup: {command: pg_dump -U chaos, restore: psql -q -v ON_ERROR_STOP=1 -U chaos}}
{{- end}}
volumes:
  data:
{{end}}`))

// A release is the content of a commit.
type release struct {
	Registry        string
	Routes, Backups bool   // whether the initial binary supports these features
	Web, Database   int    // versions
	Defect          string // an environment variable that breaks web
}

// A repository is the git repository that the cluster deploys from.
type repository struct {
	*lab.Repo

	mu      sync.Mutex
	release release
	head    string
}

// push applies change to the newest release, then commits and pushes it.
func (r *repository) push(change func(*release)) (commit string, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.release)
	files := map[string]string{}
	for _, stack := range []string{webStack, databaseStack} {
		var text strings.Builder
		if err := stackFiles.ExecuteTemplate(&text, stack, r.release); err != nil {
			return "", err
		}
		files[stack+"/compose.yaml"] = text.String()
	}
	if err := r.Write(files); err != nil {
		return "", err
	}
	r.head, err = r.Push("release")
	return r.head, err
}

func (r *repository) newest() (commit string, content release) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.head, r.release
}
