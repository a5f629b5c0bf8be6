package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"time"
)

// composeFile takes the registry's address.
const composeFile = `services:
  empty: {image: %[1]s/base:1, ports: ["8080:8080"]}
  cache: {image: %[1]s/redis:debian}
  db:
    image: %[1]s/postgres:debian
    environment: {POSTGRES_USER: guests, POSTGRES_PASSWORD: example}
    volumes: ["data:/var/lib/postgresql/data"]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 1h, start_period: 1m, start_interval: 1s}
  guestbook:
    image: %[1]s/guestbook:debian
    entrypoint: [sh, -c, "echo example >/tmp/password && guestbook migrate && exec guestbook web"]
    environment: {PASSWORD_FILE: /tmp/password, SCHEMA: "1"}
    ports: ["8000:8000"]
    depends_on: {db: {condition: service_healthy}}
volumes: {data: {}}
`

// workload is a kind of request, sent at a fixed interval.
type workload struct {
	name, method string
	target       string // port and path; a random word is appended
	interval     time.Duration
	buildDisk    string // smaller where builds are throttled, and fill it slowly
}

var workloads = []workload{
	{"A Python application that commits a row to PostgreSQL", http.MethodPost, "8000/", 5 * time.Millisecond, "200m"},
	{"A Go handler that does nothing", http.MethodGet, "8080/health?", time.Millisecond, "1500m"},
}

func (w workload) send(ctx context.Context, client *http.Client, host string) error {
	request, err := http.NewRequestWithContext(ctx, w.method, "http://"+host+":"+w.target+rand.Text(), nil)
	if err != nil {
		return err
	}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s returned %s", request.URL, response.Status)
	}
	_, err = io.Copy(io.Discard, response.Body)
	return err
}
