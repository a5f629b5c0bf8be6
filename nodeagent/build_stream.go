package nodeagent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/buildproto"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/nodeagent/internal/builds"
	"github.com/gitswarm/gitswarm/swarm"
)

// baseRefreshInterval is shorter than the time for which a fetch protects an image from garbage collection.
const baseRefreshInterval = 4 * time.Minute

// buildStream connects a build to the manager that requested it.
type buildStream struct {
	*Builder
	ctx     context.Context // ends with the stream
	output  chan wire.BuildOutput
	replies sync.Map // chan wire.BaseImage by request ID
	work    *sync.WaitGroup
}

// serveBuild returns as soon as the outcome is known or the manager is gone. The sandbox is removed
// in the background, so that it delays neither the rollout nor the agent's next session.
func (a *Agent) serveBuild(ctx context.Context, up wire.Attached, heard <-chan wire.DownFrame) error {
	first := (<-heard).Build
	if a.config.Builder == nil || first == nil || first.Request == nil {
		return errors.New("the node cannot build images")
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s := &buildStream{Builder: a.config.Builder, ctx: ctx, output: make(chan wire.BuildOutput), work: &a.working}
	files, upload := io.Pipe()
	defer files.Close()
	s.work.Go(func() { s.receive(heard, upload) })
	ended := make(chan error, 1)
	s.work.Go(func() { ended <- s.run(*first.Request, files) })

	for {
		var next wire.BuildOutput
		select {
		case <-ctx.Done():
			return ctx.Err()
		case err := <-ended:
			if !errors.As(err, &next.Failure) {
				return err
			}
		case next = <-s.output:
		case <-time.After(wire.BuildKeepalive):
		}
		if err := up.Send(&wire.UpFrame{Build: &next}); err != nil || next.Result != nil || next.Failure != nil {
			return err
		}
	}
}

func (s *buildStream) send(m wire.BuildOutput) {
	select {
	case s.output <- m:
	case <-s.ctx.Done():
	}
}

func (s *buildStream) receive(heard <-chan wire.DownFrame, upload *io.PipeWriter) {
	defer upload.CloseWithError(io.ErrUnexpectedEOF)
	for frame := range heard {
		switch input := frame.Build; {
		case input == nil:
		case input.Base != nil:
			if reply, ok := s.replies.LoadAndDelete(input.Base.ID); ok {
				reply.(chan wire.BaseImage) <- *input.Base
			}
		case input.EndOfFiles:
			upload.Close()
		default:
			_, _ = upload.Write(input.Files) // fails only if the build has ended
		}
	}
}

func (s *buildStream) run(request wire.BuildRequest, files io.ReadCloser) error {
	if s.custom != nil {
		result, err := s.custom(request, files)
		if err == nil {
			s.send(wire.BuildOutput{Result: result})
		}
		return err
	}
	host, err := s.images.BuilderHost(s.ctx)
	if err != nil {
		return err
	}
	return s.runner.Run(s.ctx, builds.Job{
		BuildRequest: request, Files: files, Runtime: host.Runner, AppArmor: host.AppArmor,
		Handler: buildproto.Handler{
			Step: func(step buildproto.Step) { s.send(wire.BuildOutput{Step: &step}) },
			Log:  func(log buildproto.Log) { s.send(wire.BuildOutput{Log: &log}) },
			Image: func(ctx context.Context, image buildproto.ImageRequest) (buildproto.Image, error) {
				manifest, err := s.fetchBase(ctx, image)
				return buildproto.Image{Digest: string(manifest), BlobDir: host.BlobDir}, err
			},
		},
		Export: func(ctx context.Context, result *buildproto.Result, layout fs.FS) error {
			if err := s.importLayout(ctx, request.Image, swarm.Digest(result.Digest), layout); err != nil {
				return fmt.Errorf("import the image: %w", err)
			}
			s.send(wire.BuildOutput{Result: result})
			return nil
		},
	})
}

// fetchBase has the leader resolve an image, downloads it, and keeps it until the build ends.
func (s *buildStream) fetchBase(ctx context.Context, request buildproto.ImageRequest) (swarm.Digest, error) {
	reply := make(chan wire.BaseImage, 1)
	s.replies.Store(request.ID, reply)
	s.send(wire.BuildOutput{Image: &request})
	var base wire.BaseImage
	select {
	case base = <-reply:
	case <-ctx.Done():
		return "", ctx.Err()
	}
	if base.Error != "" {
		return "", errors.New(base.Error)
	}
	access := func(context.Context) swarm.RegistryAccess { return base.Pull.Access }
	s.work.Go(func() {
		for sleep.For(s.ctx, baseRefreshInterval) == nil {
			_ = s.images.FetchImage(s.ctx, access, base.Pull.Image, base.Pull.Manifest) // the build reports a missing layer
		}
	})
	return base.Pull.Manifest, s.images.FetchImage(ctx, access, base.Pull.Image, base.Pull.Manifest)
}

func (s *buildStream) importLayout(ctx context.Context, name string, manifest swarm.Digest, layout fs.FS) error {
	blobs, _ := fs.Glob(layout, "blobs/sha256/*") // ImportImage reports what is missing
	for _, blob := range blobs {
		if err := s.importBlob(ctx, layout, blob); err != nil {
			return err
		}
	}
	return s.images.ImportImage(ctx, name, manifest)
}

func (s *buildStream) importBlob(ctx context.Context, layout fs.FS, name string) error {
	digest := swarm.Digest("sha256:" + path.Base(name))
	if s.images.HasBlob(ctx, digest) {
		return nil
	}
	file, err := layout.Open(name)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	return s.images.WriteBlob(ctx, swarm.ImageBlob{Digest: digest, Size: info.Size()}, file)
}
