package nodeagent

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/internal/restic"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/nodeagent/backups"
	"github.com/gitswarm/gitswarm/swarm"
)

// offsiteCall is one request to operate on a backup target. The credentials live only as long as
// the request.
type offsiteCall struct {
	agent    *Agent
	up       wire.Attached
	request  swarm.OffsiteRequest
	target   *offsite.Target
	response swarm.OffsiteResponse
}

// serveOffsite performs an operation on a backup target and sends the response.
func (a *Agent) serveOffsite(ctx context.Context, up wire.Attached, request swarm.OffsiteRequest) error {
	target, err := offsite.Open(offsite.Config{Access: request.Access, Recipient: request.Recipient})
	if err != nil {
		return err
	}
	defer target.Close()
	call := &offsiteCall{agent: a, up: up, request: request, target: target}
	switch err := call.run(ctx); {
	case offsite.IsStorageError(err), errors.Is(err, restic.ErrLocked):
		call.response = swarm.OffsiteResponse{Outage: err.Error()}
	case errors.Is(err, restic.ErrDamaged):
		// A manager of an older build ignores Damage, and must not take the response for a success.
		call.response = swarm.OffsiteResponse{Damage: err.Error(), Outage: err.Error()}
	case errors.Is(err, errEmptyDump):
		call.response = swarm.OffsiteResponse{}
	case err != nil:
		return err
	}
	return up.Send(&wire.UpFrame{Offsite: &call.response})
}

func (c *offsiteCall) run(ctx context.Context) error {
	switch task := c.request.Task; {
	case (task == swarm.UploadLog || task == swarm.UploadBase) && c.request.Exec != nil:
		return c.uploadContinuous(ctx)
	case offsite.IsIncremental(c.request.Backup):
		return c.runRestic(ctx)
	case task == swarm.CheckTarget:
		return c.target.Ping(ctx)
	case task == swarm.UploadDump && c.request.Exec != nil:
		return c.upload(ctx, func(to io.Writer) error { return c.dump(ctx, to) })
	case task == swarm.UploadFiles:
		return c.uploadFiles(ctx)
	case task == swarm.UploadStored:
		return c.upload(ctx, c.readStored)
	}
	return fmt.Errorf("unknown off-site operation %q; run `gitswarm cluster upgrade`", c.request.Task)
}

// upload stores the backup's object. An archive is compressed already.
func (c *offsiteCall) upload(ctx context.Context, write func(io.Writer) error) (err error) {
	if c.request.SizeHint == 0 {
		c.request.SizeHint, _, _ = c.agent.runtime.MeasureVolume(ctx, c.request.Backup.Volume) // only an estimate
	}
	sum := sha256.New()
	options := offsite.PutOptions{Compress: !c.request.Backup.Files, SizeHint: c.request.SizeHint}
	c.response.Stored, err = c.target.Put(ctx, offsite.DataKey(c.request.Backup), options, func(to io.Writer) error {
		return write(byteCounter{io.MultiWriter(sum, to), &c.response.Size})
	})
	c.response.Digest = swarm.Digest(fmt.Sprintf("sha256:%x", sum.Sum(nil)))
	return err
}

func (c *offsiteCall) uploadFiles(ctx context.Context) error {
	return c.upload(ctx, func(to io.Writer) (err error) {
		if backup := c.request.Backup; backup.Live {
			c.response.Tree, err = c.agent.packLive(ctx, backup.Volume, to)
		} else {
			c.response.Tree, err = c.agent.runtime.PackVolume(ctx, backup.Volume, to, nil)
		}
		return err
	})
}

func (c *offsiteCall) readStored(to io.Writer) error {
	backup := c.request.Backup
	digest, err := backups.Files{Dir: c.agent.config.Backups}.Read(backup.Volume, backup.ID, to)
	if err == nil && digest != backup.Digest {
		err = fmt.Errorf("backup %s is corrupt: expected digest %s, got %s", backup.ID, backup.Digest, digest)
	}
	return err
}

var errEmptyDump = errors.New("the backup command produced no output")

// dump runs the backup command and copies its standard output to the writer.
func (c *offsiteCall) dump(ctx context.Context, to io.Writer) error {
	stream := &dumpStream{up: c.up, stdout: to}
	defer stream.close()
	request := *c.request.Exec
	request.Whole = true // stdout is the backup
	switch err := c.agent.execRedacted(ctx, request, stream); {
	case err != nil:
		return err
	case !stream.succeeded:
		return errors.New("the backup command failed")
	case c.response.Size == 0:
		return errEmptyDump
	}
	return nil
}

// dumpStream is the ExecStream of a backup command. Its error output and exit code go to the
// manager, which explains failures.
type dumpStream struct {
	mu        sync.Mutex // held while sending
	up        wire.Attached
	stdout    io.Writer // nil after close
	succeeded bool
}

// close waits for a running Send and rejects later ones. A canceled Exec returns while it still
// copies output, and the caller then resets the compressor behind stdout.
func (d *dumpStream) close() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.stdout = nil
}

// Send implements runtime.ExecStream.
func (d *dumpStream) Send(frame swarm.ExecFrame) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.stdout == nil {
		return io.ErrClosedPipe
	}
	if _, err := d.stdout.Write(frame.Stdout); err != nil || len(frame.Stderr) == 0 && frame.Exit == nil {
		return err
	}
	frame.Stdout, d.succeeded = nil, frame.Exit != nil && *frame.Exit == 0
	return d.up.Send(&wire.UpFrame{Exec: &frame})
}

// Recv implements runtime.ExecStream. A backup command has no input.
func (*dumpStream) Recv() (swarm.ExecFrame, error) { return swarm.ExecFrame{}, io.EOF }

// byteCounter adds the number of bytes written through it to total.
type byteCounter struct {
	to    io.Writer
	total *int64
}

// Write implements io.Writer.
func (c byteCounter) Write(p []byte) (int, error) {
	n, err := c.to.Write(p)
	*c.total += int64(n)
	return n, err
}
