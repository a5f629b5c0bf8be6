package narrator

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// Machines are on a stage; Managers of them can manage a cluster.
const (
	Machines = 5
	Managers = 3
)

// Stage is where a story of a cluster is told: machines whose daemons run and
// have yet to become one, and a repository that is empty.
type Stage struct {
	*Teller
	Cluster *lab.Cluster
	Repo    *lab.Repo
	URL     string // of the repository, as machines see it

	lab *lab.Lab
}

// OnStage tells a story on a stage of its own, prints its timeline, and clears
// everything away, also when it is interrupted. The example's web server can be
// pulled by each of the tags.
func OnStage(ctx context.Context, out io.Writer, tags []string, tell func(context.Context, *Stage) error) error {
	return OnStageWith(ctx, out, Setup{Machines: Machines, Tags: tags}, tell)
}

// Setup describes a stage.
type Setup struct {
	Machines int
	Tags     []string // of the example web server
	Builder  bool     // the machines can build images
}

// OnStageWith is like OnStage, with a custom setup.
func OnStageWith(ctx context.Context, out io.Writer, setup Setup, tell func(context.Context, *Stage) error) (err error) {
	s := &Stage{Teller: Begin(out)}
	s.Say("building gitswarm and the example's web server (the first time takes minutes)")
	if s.lab, err = lab.New(ctx, io.Discard); err != nil {
		return err
	}
	defer func() {
		s.Say("cleaning up: containers, networks, hosts, registry, repository")
		err = errors.Join(err, s.clear())
	}()
	if err := s.prepare(ctx, setup); err != nil {
		return err
	}
	if err := InTime(ctx, func(ctx context.Context) error { return tell(ctx, s) }); err != nil {
		return err
	}
	s.Timeline()
	return nil
}

func (s *Stage) prepare(ctx context.Context, setup Setup) (err error) {
	if setup.Builder {
		if err := s.lab.InstallBuilder(ctx); err != nil {
			return err
		}
	}
	if s.Cluster, err = s.lab.NewCluster(setup.Machines); err != nil {
		return err
	}
	for _, tag := range setup.Tags {
		if err := s.Cluster.PushApp(tag); err != nil {
			return err
		}
	}
	if s.Repo, s.URL, err = s.Cluster.NewRepo("stacks"); err != nil {
		return err
	}
	for _, h := range s.Cluster.Hosts {
		if err := h.StartDaemon(ctx); err != nil {
			return fmt.Errorf("%w\ndaemon log:\n%s", err, h.Log(4000))
		}
	}
	s.Say("hosts n1 to n%d are at 10.88.0.1 to 10.88.0.%d, a registry at %s", setup.Machines, setup.Machines, s.Cluster.Registry)
	s.Say("on each, systemd would have started: gitswarm daemon")
	return nil
}

func (s *Stage) clear() error {
	var err error
	if s.Cluster != nil {
		err = s.Cluster.Close()
	}
	return errors.Join(err, s.lab.Close())
}
