package nodeagent

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"

	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/continuous/upload"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/nodeagent/internal/backupslot"
	"github.com/gitswarm/gitswarm/swarm"
)

// uploadContinuous serves swarm.UploadLog and swarm.UploadBase.
func (c *offsiteCall) uploadContinuous(ctx context.Context) error {
	u := upload.Uploader{Run: c.runScript, Target: c.target}
	if err := json.Unmarshal(c.request.Window, &u.Window); err != nil {
		return fmt.Errorf("decode recovery window: %w", err)
	}
	if c.request.Task == swarm.UploadLog {
		return u.Log(ctx, func(progress continuous.Progress) error { return c.sendLine(progress) })
	}
	if c.request.SizeHint == 0 {
		c.request.SizeHint, _, _ = c.agent.runtime.MeasureVolume(ctx, u.Window.Volume) // only an estimate
	}
	base, stored, err := u.Base(ctx, c.request.SizeHint)
	if err != nil {
		return err
	}
	c.response = swarm.OffsiteResponse{Size: base.Size, Digest: base.Digest, Stored: stored}
	return c.sendLine(base)
}

// releaseBackupSlot lets PostgreSQL start with settings such as wal_level=minimal, which it refuses to do while it
// has the slot of continuous backups.
func (w *worker) releaseBackupSlot(ctx context.Context) {
	w.mu.Lock()
	spec, hasData := w.spec, len(w.task.Startup.DataDirs) > 0
	w.mu.Unlock()
	if spec == nil || !hasData {
		return
	}
	mounts, _ := w.agent.runtime.WritableMounts(ctx, w.id) // without a container, the start fails too
	settings := func() backupslot.Settings {
		s := backupslot.Settings{Command: slices.Concat(spec.Entrypoint, spec.Command)}
		for _, file := range spec.Files {
			if data, ok := w.agent.keep.blob(file.Content); ok && strings.HasSuffix(file.Target, ".conf") {
				s.Files = append(s.Files, string(data))
			}
		}
		return s
	}
	for _, dir := range mounts {
		if released, err := backupslot.Release(dir, settings); released {
			w.agent.log.Info("removed the replication slot of continuous backups, which the server's settings forbid",
				"task", w.id, "err", err)
		}
	}
}

// sendLine writes a line of JSON to the call's output, in one frame.
func (c *offsiteCall) sendLine(value any) error {
	line, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return c.up.Send(&wire.UpFrame{Volume: &swarm.VolumeFrame{Data: append(line, '\n')}})
}

// runScript is an upload.Runner.
func (c *offsiteCall) runScript(ctx context.Context, script string, input io.Reader, output io.Writer) error {
	request := *c.request.Exec
	request.Args, request.Stdin, request.Whole = append(slices.Clone(request.Args), script), input != nil, true
	stream := &scriptStream{input: input, output: output}
	err := c.agent.execRedacted(ctx, request, stream)
	stream.mu.Lock()
	defer stream.mu.Unlock()
	stream.output = nil // a canceled Exec returns while it still copies output
	return cmp.Or(err, stream.failure)
}

// scriptStream is the ExecStream of runScript.
type scriptStream struct {
	input io.Reader // may be nil

	mu      sync.Mutex
	output  io.Writer // nil when runScript has returned
	failure error
}

// Send implements runtime.ExecStream. The redacted error output comes with the exit code.
func (s *scriptStream) Send(frame swarm.ExecFrame) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.output == nil:
		err = io.ErrClosedPipe
	case len(frame.Stdout) > 0:
		_, err = s.output.Write(frame.Stdout)
	case frame.Exit != nil && *frame.Exit != 0:
		text := strings.Join(strings.Fields(strings.ToValidUTF8(string(frame.Stderr), "")), " ")
		s.failure = fmt.Errorf("exit code %d: %s", *frame.Exit, cmp.Or(text, "the container may have stopped"))
	}
	return err
}

// Recv implements runtime.ExecStream.
func (s *scriptStream) Recv() (swarm.ExecFrame, error) {
	if s.input == nil {
		return swarm.ExecFrame{}, io.EOF
	}
	data := make([]byte, 1024)
	n, err := io.ReadAtLeast(s.input, data, 1)
	return swarm.ExecFrame{Stdin: data[:n]}, err
}
