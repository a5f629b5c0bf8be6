package dispatcher

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/buildproto"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	buildSilenceTimeout = 15 * wire.BuildKeepalive
	maxBaseLookups      = 8 // at a time, per build
)

// BuildHandler supplies a build's input and receives its progress. All fields are required, and none
// is called after Build has returned.
type BuildHandler struct {
	// Files writes a tar archive of the contexts and the Dockerfile, at their paths in the repository.
	// It may contain files, symbolic links and directories.
	Files func(io.Writer) error
	// Base resolves an image that the Dockerfile names. It is called concurrently.
	Base func(ctx context.Context, reference, platform string) (swarm.PullRequest, error)
	Step func(buildproto.Step)
	Log  func(buildproto.Log)
}

// Build builds an image on a node, and returns when it is in the node's image store. A node runs one
// build at a time; others wait there. Cancelling ctx kills the build.
//
// The error is a *buildproto.Failure if the build failed or exceeded a limit. After any other error,
// or a failure with the code buildproto.Internal, another attempt may succeed.
func (s *streams) Build(ctx context.Context, node swarm.NodeID, request wire.BuildRequest, h BuildHandler) (*buildproto.Result, error) {
	view := s.store.View()
	cluster, _ := view.Cluster()
	request.Settings, request.Nodes = cluster.Settings.Builds, clusterAddresses(cluster, view.Nodes())
	a, err := s.open(ctx, node, wire.Open{Build: true}, 0)
	if err != nil {
		return nil, err
	}
	b := &buildStream{attached: a, handler: h}
	b.senders.SetLimit(maxBaseLookups)
	defer b.senders.Wait() //nolint:errcheck // they report through cancel
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	context.AfterFunc(ctx, a.close)

	b.senders.Go(func() error {
		if err := b.upload(request); err != nil {
			cancel(fmt.Errorf("send the build context: %w", err))
		}
		return nil
	})
	result, err := b.follow(ctx)
	if err != nil {
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	return result, nil
}

// clusterAddresses returns the floating IP and the known addresses of all nodes.
func clusterAddresses(cluster swarm.Cluster, nodes []swarm.Node) []string {
	addresses := []string{cluster.Settings.FloatingIP.Address}
	for _, node := range nodes {
		advertised, _, _ := net.SplitHostPort(node.Description.Address)
		addresses = append(addresses, advertised, node.Description.DataPath)
	}
	slices.Sort(addresses)
	return slices.DeleteFunc(slices.Compact(addresses), func(a string) bool { return a == "" })
}

type buildStream struct {
	*attached
	handler BuildHandler
	senders errgroup.Group

	mu    sync.Mutex
	ended error // the first error of Send; follow learns the cause
}

func (b *buildStream) send(input wire.BuildInput) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ended == nil {
		b.ended = b.stream.Send(&wire.DownFrame{Build: &input})
	}
	return b.ended
}

// Write sends a part of the archive.
func (b *buildStream) Write(p []byte) (int, error) {
	for piece := range slices.Chunk(p, wire.ChunkSize) {
		if err := b.send(wire.BuildInput{Files: piece}); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

// upload sends the request and the files. It returns only the handler's own errors.
func (b *buildStream) upload(request wire.BuildRequest) error {
	_ = b.send(wire.BuildInput{Request: &request})
	files := bufio.NewWriterSize(b, wire.ChunkSize)
	err := b.handler.Files(files)
	if files.Flush() != nil {
		return nil
	}
	if err == nil {
		_ = b.send(wire.BuildInput{EndOfFiles: true})
	}
	return err
}

// follow handles the node's frames until the build ends.
func (b *buildStream) follow(ctx context.Context) (*buildproto.Result, error) {
	for {
		switch m, err := b.next(); {
		case err != nil:
			return nil, err
		case m.Failure != nil:
			return nil, m.Failure
		case m.Result != nil:
			return m.Result, nil
		case m.Step != nil:
			b.handler.Step(*m.Step)
		case m.Log != nil:
			b.handler.Log(*m.Log)
		case m.Image != nil:
			b.senders.Go(func() error { return b.sendBase(ctx, *m.Image) })
		}
	}
}

func (b *buildStream) sendBase(ctx context.Context, request buildproto.ImageRequest) error {
	base := wire.BaseImage{ID: request.ID}
	if pull, err := b.handler.Base(ctx, request.Reference, request.Platform); err != nil {
		base.Error = strings.ToValidUTF8(err.Error(), "?")
	} else {
		base.Pull = pull
	}
	return b.send(wire.BuildInput{Base: &base})
}

func (b *buildStream) next() (*wire.BuildOutput, error) {
	silent := time.AfterFunc(buildSilenceTimeout, b.close)
	m, err := b.recv()
	switch {
	case !silent.Stop():
		return nil, fmt.Errorf("node %q did not respond for %s", b.node, buildSilenceTimeout)
	case errors.Is(err, io.EOF):
		return nil, fmt.Errorf("node %q: %w", b.node, connectionLost{io.ErrUnexpectedEOF})
	case err != nil:
		return nil, err
	case m.Build == nil:
		return nil, fmt.Errorf("node %q or its manager runs a version that cannot build images: run `gitswarm cluster upgrade`", b.node)
	}
	return m.Build, nil
}
