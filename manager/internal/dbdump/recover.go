package dbdump

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/swarm"
)

//go:embed recover.sh
var recoverScript string

// A Recovery brings PostgreSQL's files to a point in time.
type Recovery struct {
	Server continuous.Server
	At     time.Time // by the database's clock

	// Command is the service's, with its secret part. Its options may name libraries that the log needs.
	Command []string

	// Every commit before From is older than At, and the log ends at To. Both are ends of records.
	From, To continuous.LSN

	// Base and Log each write a zstd-compressed tar archive of files in the data directory.
	Base, Log func(context.Context, io.Writer) error
}

// Run replaces the data directory of a container that runs no server. The request names the task, and has VolumeEnv.
// If Run returns nil, the files are on disk, have the transactions that had committed by At, and were shut down
// cleanly. An error of Base or Log takes precedence over the failure that it causes in the container.
func (r Recovery) Run(ctx context.Context, run Runner, request swarm.ExecRequest) error {
	call := func(args ...string) swarm.ExecRequest {
		call := request
		call.Args = append([]string{"sh", "-c", script(swarm.Postgres) + recoverScript + `"$@"`, string(swarm.Postgres)}, args...)
		return call
	}
	var owner strings.Builder
	if err := run(ctx, call("prepare_recovery", r.Server.Major), nil, &owner); err != nil {
		return err
	}
	request.User = cmp.Or(strings.TrimSpace(owner.String()), request.User)
	group, unpacking := errgroup.WithContext(ctx)
	for _, write := range []func(context.Context, io.Writer) error{r.Base, r.Log} {
		group.Go(func() error { return feed(unpacking, run, call("unpack"), write) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	at, timeline := r.At.UTC().Format("2006-01-02 15:04:05.000000"), strconv.Itoa(int(r.Server.Timeline))
	args := []string{"recover", at, timeline, r.From.String(), r.To.String()}
	if first := slices.IndexFunc(r.Command, func(arg string) bool { return strings.HasPrefix(arg, "-") }); first >= 0 {
		args = append(args, r.Command[first:]...)
	}
	if err := run(ctx, call(args...), nil, io.Discard); err != nil {
		return fmt.Errorf("replay the log: %w", err)
	}
	return nil
}

// feed runs a command with what write produces as its input, and returns the error of whichever failed first.
func feed(ctx context.Context, run Runner, request swarm.ExecRequest, write func(context.Context, io.Writer) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	request.ReadsAll, request.Compressed = true, true
	input, output := io.Pipe()
	var writing sync.WaitGroup
	writing.Go(func() {
		err := write(ctx, output)
		if err != nil {
			cancel(err)
		}
		output.CloseWithError(err)
	})
	if err := run(ctx, request, input, io.Discard); err != nil {
		cancel(fmt.Errorf("unpack the files: %w", err))
	}
	input.Close()
	writing.Wait()
	return context.Cause(ctx)
}
