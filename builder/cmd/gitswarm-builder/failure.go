package main

import (
	"errors"
	"fmt"
	"regexp"

	gatewaypb "github.com/moby/buildkit/frontend/gateway/pb"
	"github.com/moby/buildkit/session/secrets"
	"github.com/moby/buildkit/solver/errdefs"
	"github.com/moby/buildkit/solver/pb"
	"github.com/opencontainers/go-digest"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/builder/internal/buildproto"
)

const maxMessageBytes = 2000

var errDiskFull = fail(buildproto.DiskFull, "no disk space is left for the build")

// dockerfileError is an error of the frontend or of a step, which is the Dockerfile's fault unless
// something more specific is known.
type dockerfileError struct{ error }

func (e dockerfileError) Unwrap() error { return e.error }

func fail(code buildproto.FailureCode, format string, args ...any) *buildproto.Failure {
	return &buildproto.Failure{Code: code, Message: fmt.Sprintf(format, args...)}
}

// solverPrefixes are parts of BuildKit's messages that only describe its internals.
var solverPrefixes = regexp.MustCompile(
	`failed to (compute|load) cache key: |failed to calculate checksum of ref \S+: |` +
		`dockerfile parse error on line \d+: |process ".*" did not complete successfully: `)

// explain classifies an error and adds the step and the line that caused it.
func (b *build) explain(err error) *buildproto.Failure {
	if err == nil {
		return nil
	}
	f := b.classify(err)
	f.Message = shorten(solverPrefixes.ReplaceAllString(f.Message, ""), maxMessageBytes)
	if vertex, ok := errors.AsType[*errdefs.VertexError](err); ok {
		if s := b.progress.steps[digest.Digest(vertex.Digest)]; s != nil {
			f.Step, f.LastLine = s.Name, s.lastLine
		}
	}
	if sources := errdefs.Sources(err); len(sources) > 0 && len(sources[0].Ranges) > 0 {
		f.File, f.Line = b.dockerfile.name, int(sources[0].Ranges[0].Start.Line)
	}
	if f.Code == buildproto.StepFailed || f.Code == buildproto.BadInput && errors.As(err, new(dockerfileError)) {
		f.Paths, f.Ignore = append([]string{}, b.paths...), b.dockerfile.ignore
	}
	return &f
}

func (b *build) classify(err error) buildproto.Failure {
	known, _ := errors.AsType[*buildproto.Failure](err)
	exit, _ := errors.AsType[*gatewaypb.ExitError](err)
	switch {
	case errors.Is(err, unix.ENOSPC), errors.Is(err, unix.EDQUOT), b.state != nil && b.state.full():
		return *errDiskFull
	case known != nil:
		return *known
	case exit != nil:
		code := int(exit.ExitCode)
		return buildproto.Failure{Code: buildproto.StepFailed, ExitCode: code, Message: fmt.Sprint("exit code ", code)}
	case errors.Is(err, secrets.ErrNotFound):
		return *fail(buildproto.BadInput, "%v; add it to build.secrets", err)
	case errors.As(err, new(dockerfileError)) && !errors.Is(err, unix.EIO):
		return *fail(buildproto.BadInput, "%v", err)
	}
	return *fail(buildproto.Internal, "%v", err)
}

// locate adds the Dockerfile line of an operation to a failure.
func (b *build) locate(f *buildproto.Failure, definition *pb.Definition, op digest.Digest) error {
	for _, location := range definition.GetSource().GetLocations()[op.String()].GetLocations() {
		if len(location.Ranges) > 0 {
			f.File, f.Line = b.dockerfile.name, int(location.Ranges[0].Start.Line)
		}
	}
	return f
}
