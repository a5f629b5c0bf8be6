package api

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxBuildLogLine is the length in bytes at which a line of build output is split.
const maxBuildLogLine = 64 << 10

func (s *Server) buildLogs(ctx context.Context, query logQuery) (func(context.Context, emitter) error, error) {
	target, err := parseTarget(query.Target)
	if err != nil {
		return nil, err
	}
	if target.stack == "" || query.Access || query.Tail >= 0 || !query.Since.IsZero() || !query.Until.IsZero() || query.Grep != "" {
		return nil, Invalid("invalid request for build logs", "name a stack or a service, and omit access, tail, since, until and grep")
	}
	if query.Follow {
		s.fetchNewCommit(ctx, target.stack, query.Revision)
	}
	builds, err := s.loggedBuilds(ctx, target, query)
	if err != nil {
		return nil, err
	}
	if len(builds) == 0 {
		return nil, NotFound("no builds found for "+query.Target,
			fmt.Sprintf("run `gitswarm status %s` to list the stack's builds", target.stack))
	}
	return func(ctx context.Context, emit emitter) error {
		group, ctx := errgroup.WithContext(ctx)
		if !query.Follow {
			group.SetLimit(1) // one log after the other
		}
		send := serial(func(line swarm.LogLine) error { return emit(formatLine(line)) })
		for _, build := range builds {
			service := swarm.NewServiceID(target.stack, cmp.Or(target.service, cmp.Or(build.Services...)))
			group.Go(func() error {
				return eachLine(
					func(w io.Writer) error { return s.rollouts().BuildLog(ctx, build.ID, query.Follow, w) },
					func(text []byte, part bool) error {
						return send(swarm.LogLine{Task: swarm.TaskID(service), Text: text, Part: part})
					})
			})
		}
		return s.withHostnames(group.Wait())
	}, nil
}

// buildFetchTimeout limits how long a slow git server delays a build log.
const buildFetchTimeout = 15 * time.Second

// fetchNewCommit syncs the sources that may have a stack, so that a request right after a push
// finds the builds of that commit without waiting for the next poll.
func (s *Server) fetchNewCommit(ctx context.Context, stack swarm.StackName, revision string) {
	ctx, cancel := context.WithTimeout(ctx, buildFetchTimeout)
	defer cancel()
	var syncs sync.WaitGroup
	for _, source := range s.pendingSources(ctx, Goal{Stack: stack, Revision: revision}) {
		syncs.Go(func() {
			if err := s.Sources.SyncSource(ctx, source.ID); err != nil {
				s.Log.Debug("failed to fetch source for a build log", "source", source.ID, "err", err)
			}
		})
	}
	syncs.Wait()
}

// loggedBuilds returns the builds that a query selects. It finds them only through a stack that the
// caller may see. When following, it waits until the builds of a new revision are queued.
func (s *Server) loggedBuilds(ctx context.Context, target selection, query logQuery) ([]status.Build, error) {
	changes := s.Changes()
	defer changes.Close()
	for {
		changed := changes.Next()
		snap := s.snapshot(ctx, target.stack)
		record, ok := snap.Record(target.stack)
		if !ok {
			return nil, snap.noStack(target.stack)
		}
		if p := record.Problem; !query.Follow || p == nil || p.Kind != swarm.ProblemBuilding || len(p.Builds) > 0 {
			return slices.DeleteFunc(s.buildsAt(snap, record, query.Revision), func(b status.Build) bool {
				return target.service != "" && !slices.Contains(b.Services, target.service)
			}), nil
		}
		if err := waitForChange(ctx, changed, 0); err != nil {
			return nil, err
		}
	}
}

// buildsAt returns the builds of a revision, or of the newest one if revision is empty.
func (s *Server) buildsAt(snap lookup, record swarm.StackRecord, revision string) (builds []status.Build) {
	if revision == "" || record.AwaitsBuild() && status.Matches(record.Head.Revision, revision) {
		return snap.BuildsOf(record)
	}
	if rendered, ok := status.FindRevision(record, revision); ok {
		return snap.BuildsAt(record.Name, rendered)
	}
	for _, build := range records(s.View()).Builds() { // a commit that failed to build is not in the history
		if build.Source == record.Of() && build.For(record.Name) && status.Matches(build.Revision, revision) {
			builds = append(builds, snap.BuildOf(record.Name, build))
		}
	}
	return builds
}

// eachLine calls consume for each line that produce writes, or for each part of a long one.
func eachLine(produce func(io.Writer) error, consume func(text []byte, part bool) error) error {
	r, w := io.Pipe()
	defer r.Close()
	go func() { w.CloseWithError(produce(w)) }()
	for lines := bufio.NewReaderSize(r, maxBuildLogLine); ; {
		line, err := lines.ReadSlice('\n')
		part := errors.Is(err, bufio.ErrBufferFull)
		if len(line) > 0 {
			if err := consume(bytes.TrimSuffix(line, []byte("\n")), part); err != nil {
				return err
			}
		}
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil && !part:
			return err
		}
	}
}
