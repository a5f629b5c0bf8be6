package e2e

import (
	"strings"
	"text/template"
)

// guestbook holds the parameters of one release of the test stack, which runs real software.
type guestbook struct {
	Registry string
	Port     int
	Release  int    // version of the web application; a change replaces its containers
	Greeting string // response header added by nginx
	Schema   int
	Workers  int
	Memory   string // maxmemory of Redis
	Database string // database host name
	Broken   bool   // the web application responds with 500 and then exits
}

// files returns the files of the stack. The database's health check hangs while /tmp/hang exists.
func (g guestbook) files() map[string]string {
	var compose strings.Builder
	if err := guestbookFile.Execute(&compose, g); err != nil {
		panic(err) // the template does not match the type
	}
	return map[string]string{
		"guestbook/compose.yaml": compose.String(),
		"guestbook/password":     "not a secret in a test\n",
		"guestbook/nginx/default.conf": `server {
	listen 80;
	add_header X-Greeting "` + g.Greeting + `";
	location = /alive { return 200 "alive\n"; }
	location / { proxy_pass http://web:8000; }
}
`,
	}
}

var guestbookFile = template.Must(template.New("compose.yaml").Parse(`
x-probe: &probe {interval: 5s, timeout: 10s, retries: 5, start_period: 30s, start_interval: 300ms}
x-guestbook: &guestbook
  image: {{.Registry}}/guestbook:debian
  secrets: [password]
services:
  proxy:
    image: {{.Registry}}/nginx:debian
    ports: ["{{.Port}}:80"]
    volumes: ["./nginx:/etc/nginx/conf.d:ro"]
    depends_on: {web: {condition: service_healthy}}
    healthcheck: {<<: *probe, test: [CMD, busybox, wget, -qO-, "http://127.0.0.1/alive"]}
    deploy: {replicas: 2, update_config: {order: start-first, monitor: 500ms}}
  web:
    <<: *guestbook
    environment:
      RELEASE: "{{.Release}}"
      DATABASE_HOST: {{.Database}}
      PASSWORD_FILE: /run/secrets/password
{{- if .Broken}}
      BROKEN: "yes"
{{- end}}
    depends_on: {migrate: {condition: service_completed_successfully}}
    healthcheck: {<<: *probe, interval: 2s, retries: 3, start_period: 20s, test: [CMD, busybox, wget, -qO-, "http://127.0.0.1:8000/ready"]}
    deploy: {replicas: 2, update_config: {order: start-first, monitor: {{if .Broken}}` + untilItFails + `{{else}}1s{{end -}} }, rollback_config: {monitor: 1s}}
  worker:
    <<: *guestbook
    command: worker
    environment: {PASSWORD_FILE: /run/secrets/password}
    depends_on: [migrate]
    deploy: {replicas: {{.Workers}}, update_config: {monitor: 500ms}}
  migrate:
    <<: *guestbook
    command: migrate
    environment: {PASSWORD_FILE: /run/secrets/password, SCHEMA: "{{.Schema}}"}
    depends_on: {db: {condition: service_healthy}}
    deploy: {mode: replicated-job}
  db:
    image: {{.Registry}}/postgres:debian
    environment: {POSTGRES_USER: guests, POSTGRES_PASSWORD_FILE: /run/secrets/password}
    secrets: [password]
    volumes: ["data:/var/lib/postgresql/data"]
    healthcheck:
      <<: *probe
      interval: 1s
      timeout: 1s
      retries: 30
      test: if [ -e /tmp/hang ]; then echo >>/tmp/hang; psql -U guests -c 'SELECT pg_sleep(30)'; fi; pg_isready -U guests
  cache:
    image: {{.Registry}}/redis:debian
    command: redis-server --save "" --maxmemory {{.Memory}}
    healthcheck: {<<: *probe, test: [CMD, redis-cli, ping]}
    deploy: {update_config: {monitor: 500ms}}
volumes:
  data:
secrets:
  password: {file: ./password}
`))
