package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

const (
	volume      = "bench/data"
	service     = "bench/main"
	stepTimeout = 5 * time.Minute
)

const composeFile = `services:
  main:
    %s
    volumes: ["data:/var/lib/postgresql/data"]
    deploy: {placement: {constraints: [node.role == worker]}, update_config: {monitor: 0s}}
    x-gitswarm: %s
volumes:
  data:
`

// A site is a manager and two workers.
type site struct {
	*lab.Cluster
	fileSystem string
	manager    *lab.Host
	from, to   *lab.Host // the worker with the volume, and the other
	repo       *lab.Repo // nil until the first deployment
	continuous bool      // see setContinuous
}

func (b *bench) onNewSite(ctx context.Context, fileSystem string, measure func(context.Context, *site) error) (err error) {
	s := &site{fileSystem: fileSystem}
	if s.Cluster, err = b.lab.NewCluster(3); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	s.manager = s.Hosts[0]
	for _, h := range s.Hosts {
		if h != s.manager && fileSystem != "" {
			if err := h.MountImage(ctx, fileSystem, (16*b.size+4096)*megabyte); err != nil {
				return err
			}
		}
		if err := h.StartDaemon(ctx); err != nil {
			return err
		}
	}
	if err = s.Form(1, lab.Typed(ctx)); err == nil {
		err = measure(ctx, s)
	}
	if err != nil {
		status, _ := s.manager.Run(ctx, "status")
		return fmt.Errorf("%w\n%s\nend of the manager's log:\n%s", err, status, s.manager.Log(3000))
	}
	return nil
}

func (s *site) run(ctx context.Context, args ...string) (string, error) {
	return lab.Typed(ctx)(s.manager, args...)
}

func (s *site) runJSON(ctx context.Context, result any, args ...string) error {
	text, err := s.run(ctx, append(args, "-o", "json")...)
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(text), result)
}

// exec runs a shell line in the service's container.
func (s *site) exec(ctx context.Context, line string) (string, error) {
	return s.run(ctx, "exec", service, "--", "sh", "-ec", line)
}

// deploy starts or updates the service, given its own keys and its x-gitswarm mapping.
func (s *site) deploy(ctx context.Context, keys, extension string) (err error) {
	var newSource string
	if s.repo == nil {
		if s.repo, newSource, err = s.NewRepo("stacks"); err != nil {
			return err
		}
	}
	if err := s.repo.Write(map[string]string{"bench/compose.yaml": fmt.Sprintf(composeFile, keys, extension)}); err != nil {
		return err
	}
	commit, err := s.repo.Push("deploy the stack")
	if err == nil && newSource != "" {
		_, err = s.run(ctx, "source", "add", "--repo", newSource, "--branch", "main", "--poll", "5s", "--yes")
	}
	if err == nil {
		_, err = s.run(ctx, "status", "--wait", "--revision", commit, "--timeout", stepTimeout.String())
	}
	if err != nil {
		return err
	}
	record, err := s.record(ctx)
	if s.from, s.to = s.Hosts[1], s.Hosts[2]; record.Hostname == s.to.Name {
		s.from, s.to = s.to, s.from
	}
	return err
}

// deployIdle starts a service that does not touch its volume.
func (s *site) deployIdle(ctx context.Context, extension string) error {
	if err := s.PushApp("v1"); err != nil {
		return err
	}
	return s.deploy(ctx, "image: "+s.Registry+"/app:v1", extension)
}

// volumeRecord is an item of `gitswarm volume ls -o json`.
type volumeRecord struct {
	Hostname string
	Standby  struct {
		Usable bool
		Pause  float64 `json:"pauseSeconds"`
	}
}

func (s *site) record(ctx context.Context) (volumeRecord, error) {
	var records []volumeRecord
	if err := s.runJSON(ctx, &records, "volume", "ls"); err != nil || len(records) != 1 {
		return volumeRecord{}, errors.Join(err, fmt.Errorf("found %d volumes, want 1", len(records)))
	}
	return records[0], nil
}

func (s *site) sync(ctx context.Context) error {
	_, err := s.run(ctx, "volume", "sync", volume)
	return err
}

// dataDir returns the directory that the service's container sees on a host.
func dataDir(h *lab.Host) string { return filepath.Join(h.Dir, "data/volumes", volume, "_data") }

func standbyDir(h *lab.Host) string {
	return filepath.Join(h.Dir, "data/volumes/.standby/bench%2Fdata/volume/_data")
}

func (s *site) awaitDown(ctx context.Context, h *lab.Host) error {
	return lab.Poll(ctx, stepTimeout, h.Name+" is down", func() bool {
		nodes, _ := s.manager.Nodes(ctx) // asked again
		return nodes[h.Name].State == "down"
	})
}
