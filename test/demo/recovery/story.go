package main

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/narrator"
	"github.com/gitswarm/gitswarm/internal/testutil/seaweed"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

const (
	domain          = "guests.example.org"
	standbyInterval = 5 * time.Second
	maxOutage       = 30 * time.Second
	maxSiteLoss     = 10 * time.Second
	stepTimeout     = 3 * time.Minute // for steps that have no bound of their own
)

const composeFile = `services:
  web:
    build: .
    environment: {PASSWORD_FILE: /run/secrets/password, SCHEMA: "1", REDIS_HOST: 127.0.0.1}
    secrets: [password]
    depends_on: {migrate: {condition: service_completed_successfully}}
    healthcheck: {test: [CMD, busybox, wget, -qO-, "http://127.0.0.1:8000/ready"], interval: 5s, start_period: 5m, start_interval: 500ms}
    deploy: {replicas: 2, update_config: {monitor: 0s}}
    x-gitswarm: {http: {host: %[2]s, port: 8000}}
  migrate:
    image: %[1]s/guestbook:debian
    command: migrate
    environment: {PASSWORD_FILE: /run/secrets/password, SCHEMA: "1"}
    secrets: [password]
    depends_on: {db: {condition: service_healthy}}
    deploy: {mode: replicated-job}
  db:
    image: %[1]s/postgres:debian
    environment: {POSTGRES_USER: guests, POSTGRES_PASSWORD_FILE: /run/secrets/password}
    secrets: [password]
    volumes: ["data:/var/lib/postgresql/data"]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1, -U, guests], interval: 5s, start_period: 1m, start_interval: 300ms}
    deploy: {update_config: {monitor: 0s}}
    x-gitswarm:
      backup: {type: postgres, continuous: true}
      standby: {interval: %[3]s}
      failover: {max_data_loss: 1m}
volumes:
  data:
secrets:
  password: {external: true, name: db_password}
`

// The random file gives each build another digest, so that a rebuild cannot pass for a restore.
const dockerfile = `FROM %s/guestbook:debian
USER root
RUN cat /proc/sys/kernel/random/uuid > /build-id
USER guests
`

type story struct {
	*narrator.Stage
	site        []*lab.Host // the production nodes that are running
	dir         string      // holds what survives the site: the bucket, its credentials and the key
	runbook     *runbook
	password    string
	timed       bool // the outage and the loss must stay within their limits, which needs an idle machine
	visitor     visitor
	certificate []byte // served by the original cluster
	load        *load
	lost        []row        // in the failover
	unblock     func() error // brings back the git server and the registry
	switched    time.Time    // when the database last lost its node
}

func (s *story) run(ctx context.Context) (err error) {
	if s.dir, err = os.MkdirTemp("", "gitswarm-offsite-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(s.dir)) }()
	s.Say("starting SeaweedFS, and pushing PostgreSQL and a guestbook application (the first time takes minutes)")
	server, err := seaweed.Start(ctx, seaweed.Config{Dir: s.dir})
	if err != nil {
		return err
	}
	defer server.Stop()
	address, stop, err := s.Cluster.Forward(strings.TrimPrefix(server.Endpoint, "http://"))
	if err != nil {
		return err
	}
	defer stop()
	s.runbook, err = loadRunbook(ctx, s.Teller, strings.NewReplacer(
		"https://s3.example.org", "http://"+address, "m1 m2 m3", "n1 n2 n3", "shop/data", "guests/data"))
	if err != nil {
		return err
	}
	err = errors.Join(
		os.WriteFile(s.file("s3.env"), []byte(strings.Join(server.Env(), "\n")+"\n"), 0o600),
		s.Cluster.PushSoftware(ctx, "postgres", "guestbook"),
	)
	if err != nil {
		return err
	}
	for _, step := range []func(context.Context) error{s.formCluster, s.deploy, s.connect} {
		if err := step(ctx); err != nil {
			return s.explain(ctx, err)
		}
	}
	s.load = startLoad(ctx, s.visitor, slices.Clone(s.site))
	defer s.load.stop()
	for _, act := range []func(context.Context) error{s.loseNode, s.rehearse, s.loseSite, s.retireOldSite, s.undoMigration} {
		if err := act(ctx); err != nil {
			return s.explain(ctx, err)
		}
	}
	return nil
}

func (s *story) file(name string) string { return filepath.Join(s.dir, name) }

// explain adds the cluster's status and recent events to an error.
func (s *story) explain(ctx context.Context, err error) error {
	status, _ := s.site[0].Run(ctx, "status")
	events, _ := s.site[0].Run(ctx, "events")
	return fmt.Errorf("%w\n%s\n%s\ndaemon log:\n%s", err, status, events, s.site[0].Log(4000))
}

func (s *story) formCluster(ctx context.Context) error {
	s.Say("act 1: three managers, a backup target, and a guestbook that is built from source, with PostgreSQL")
	s.site = slices.Clone(s.oldSite())
	first, quiet := s.site[0], lab.Typed(ctx)
	if _, err := quiet(first, "init", "--advertise", first.Address); err != nil {
		return err
	}
	for _, h := range s.site[1:] {
		if err := h.Join("manager", first, quiet); err != nil {
			return err
		}
	}
	if err := s.runbook.run(ctx, s.dir, first, "gitswarm backup target add", "gitswarm backup target key"); err != nil {
		return err
	}
	s.password = rand.Text()
	if text, exit := first.RunWith(ctx, strings.NewReader(s.password), "secret", "set", "db_password"); exit != 0 {
		return errors.New(text)
	}
	return nil
}

func (s *story) deploy(ctx context.Context) error {
	err := s.Repo.Write(map[string]string{
		"guests/compose.yaml": fmt.Sprintf(composeFile, s.Cluster.Registry, domain, standbyInterval),
		"guests/Dockerfile":   fmt.Sprintf(dockerfile, s.Cluster.Registry),
	})
	if err != nil {
		return err
	}
	commit, err := s.Repo.Push("guests: add the stack")
	if err != nil {
		return err
	}
	if _, err := lab.Typed(ctx)(s.site[0], "source", "add", "--repo", s.URL, "--branch", "main", "--yes"); err != nil {
		return err
	}
	_, err = s.Typed(ctx)(s.site[0], "status", "--wait", "--revision", commit, "--timeout", stepTimeout.String())
	return err
}

// connect sets up a client that trusts only this cluster's certificates.
func (s *story) connect(ctx context.Context) error {
	roots := x509.NewCertPool()
	s.visitor = visitor{cluster: s.Cluster, tls: &tls.Config{RootCAs: roots}}
	err := lab.Poll(ctx, stepTimeout, "the cluster has a root certificate", func() bool {
		root, _ := s.site[0].Run(ctx, "cert", "root")
		return roots.AppendCertsFromPEM([]byte(root))
	})
	if err == nil {
		s.certificate, err = s.awaitWrite(ctx, s.site[0], "first")
	}
	return err
}

// awaitWrite waits until the application accepts a write through h, and returns the served certificate.
func (s *story) awaitWrite(ctx context.Context, h *lab.Host, name string) (certificate []byte, err error) {
	timeout := lab.Poll(ctx, stepTimeout, "the application accepts a write", func() bool {
		certificate, err = s.visitor.write(ctx, h, name)
		return err == nil
	})
	return certificate, errors.Join(timeout, err)
}

// loseNode cuts the power of the database's node, at an arbitrary point between two syncs.
func (s *story) loseNode(ctx context.Context) error {
	s.Say("act 2: a client writes rows over HTTPS, and the database's node loses power")
	if _, _, err := s.awaitStandby(ctx); err != nil {
		return err
	}
	if _, err := s.Typed(ctx)(s.site[0], "volume", "ls"); err != nil {
		return err
	}
	if err := sleep.For(ctx, standbyInterval+mathrand.N(standbyInterval)); err != nil {
		return err
	}
	victim, synced, err := s.awaitStandby(ctx)
	if err != nil {
		return err
	}
	killed := time.Now()
	if err := victim.Crash(); err != nil {
		return err
	}
	dead := time.Now()
	s.switched = dead
	s.site = slices.DeleteFunc(s.site, func(h *lab.Host) bool { return h == victim })
	s.Mark("%s lost power after %d acknowledged rows", victim.Name, len(s.load.acknowledged()))
	if err := lab.Poll(ctx, stepTimeout, "writes succeed again", func() bool { return len(s.load.sentAfter(dead)) >= 20 }); err != nil {
		return err
	}
	outage := s.load.sentAfter(dead)[0].acknowledged.Sub(killed)
	lost, err := missing(ctx, s.site[0], s.load.acknowledged())
	if err != nil {
		return err
	}
	s.lost = lost
	var loss time.Duration
	if len(lost) > 0 {
		loss = killed.Sub(lost[0].acknowledged)
	}
	s.Mark("the client was served again after %.1f s (limit: %s)", outage.Seconds(), maxOutage)
	s.Mark("%d acknowledged rows were lost, from the last %.1f s (limit: the standby interval, %s)", len(lost), loss.Seconds(), standbyInterval)
	switch {
	case s.timed && (outage > maxOutage || loss > standbyInterval):
		return errors.New("the failover exceeded a limit")
	case len(lost) > 0 && lost[0].acknowledged.Before(synced):
		return errors.New("a row that was written before the last sync is missing")
	case len(lost) > 0 && lost[len(lost)-1].sent.After(dead):
		return errors.New("a row that was written after the failover is missing")
	}
	return nil
}

// awaitStandby waits until the database has a standby copy. It returns the database's host, and the
// time up to which the copy has every write.
func (s *story) awaitStandby(ctx context.Context) (host *lab.Host, synced time.Time, err error) {
	err = lab.Poll(ctx, stepTimeout, "the database has a standby copy", func() bool {
		text, _ := s.site[0].Run(ctx, "volume", "ls", "-o", "json")
		var volumes []struct {
			Hostname string
			Standby  struct{ Taken time.Time }
		}
		if json.Unmarshal([]byte(text), &volumes) != nil || len(volumes) != 1 || volumes[0].Standby.Taken.IsZero() {
			return false
		}
		at := slices.IndexFunc(s.site, func(h *lab.Host) bool { return h.Name == volumes[0].Hostname })
		if at >= 0 {
			host, synced = s.site[at], volumes[0].Standby.Taken
		}
		return at >= 0
	})
	return host, synced, err
}

// missing returns the rows that are not in the database of h's cluster.
func missing(ctx context.Context, h *lab.Host, rows []row) ([]row, error) {
	text, err := lab.Typed(ctx)(h, "exec", "guests/db", "--", "psql", "-qAt", "-U", "guests", "-c", "SELECT name FROM guests")
	present := strings.Fields(text)
	return slices.DeleteFunc(slices.Clone(rows), func(r row) bool { return slices.Contains(present, r.name) }), err
}
