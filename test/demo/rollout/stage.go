package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/narrator"
)

// A stage is where the story is told.
type stage struct {
	*narrator.Local
	repo   *lab.Repo
	port   int
	visits *lab.Visits // nil until the first version serves
}

// set builds, pushes the images and starts the daemon.
func set(ctx context.Context, out io.Writer) (*stage, error) {
	local, err := narrator.NewLocal(ctx, out, lab.NewMinimal)
	if err != nil {
		return nil, err
	}
	local.Lab.VisitInterval = *requestInterval
	s := &stage{Local: local}
	if err := s.prepare(ctx); err != nil {
		return nil, errors.Join(err, s.clear())
	}
	return s, nil
}

func (s *stage) prepare(ctx context.Context) (err error) {
	if s.port, err = choosePort(appPortOffset); err != nil {
		return err
	}
	s.Say("registry: %s; pushing app:v1, v2, v3 (broken), v4", s.Lab.Registry)
	for tag, env := range map[string][]string{"v1": nil, "v2": nil, "v3": {"APP_EXIT_AFTER=2s", "APP_EXIT_CODE=3"}, "v4": nil} {
		if err := s.Lab.PushApp(tag, env...); err != nil {
			return err
		}
	}
	if s.repo, err = s.Lab.NewRepo("hello"); err != nil {
		return err
	}
	example, err := lab.Example(ctx, "hello")
	if err != nil {
		return err
	}
	if err := s.repo.Copy(example); err != nil {
		return err
	}
	if *keep && *guestAddress == "" { // scripts/demo compiles no builder for a VM
		if err := s.Lab.InstallBuilder(ctx); err != nil {
			return err
		}
	}
	return s.Start(ctx)
}

func (s *stage) clear() error {
	if s.visits != nil {
		_, _, _ = s.visits.Leave() // the story has told of them, or failed
	}
	return s.Close()
}

// push commits the version and returns its commit.
func (s *stage) push(message, version string) (string, error) {
	env := fmt.Sprintf("REGISTRY=%s\nTAG=%s\nPORT=%d\n", s.Lab.Registry, version, s.port)
	if err := s.repo.Write(map[string]string{filepath.Join("web", ".env"): env}); err != nil {
		return "", err
	}
	return s.repo.Push(message)
}

func (s *stage) command(ctx context.Context, want int, args ...string) error {
	_, err := s.Command(ctx, want, args...)
	return err
}
