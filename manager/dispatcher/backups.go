package dispatcher

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

// KeepBackup atomically stores the reader's data on the backup's node. It reads until EOF and
// closes the reader.
func (s *streams) KeepBackup(ctx context.Context, backup swarm.Backup, from io.ReadCloser) (size int64, digest swarm.Digest, err error) {
	request := swarm.BackupRequest{Volume: backup.Volume, ID: backup.ID, Task: swarm.KeepBackup}
	resp, err := s.upload(ctx, backup.Node, wire.Open{Backup: &request}, from, func(digest swarm.Digest) swarm.Digest { return digest })
	return resp.Size, resp.Digest, err
}

// UnpackVolume atomically creates a volume on a node from the output of PackVolume. It closes the
// reader.
func (s *streams) UnpackVolume(ctx context.Context, node swarm.NodeID, volume swarm.VolumeID, from io.ReadCloser, files swarm.Digest) error {
	_, err := s.upload(ctx, node, wire.Open{Volume: &swarm.VolumeRequest{Volume: volume, Take: true}}, from, func(swarm.Digest) swarm.Digest { return files })
	return err
}

// PackVolume writes an archive of an unused volume and returns the digest of its files.
func (s *streams) PackVolume(ctx context.Context, node swarm.NodeID, volume swarm.VolumeID, to io.Writer) (swarm.Digest, error) {
	return s.download(ctx, node, wire.Open{Volume: &swarm.VolumeRequest{Volume: volume}}, to)
}

// PackVolumeInUse is PackVolume for a volume that containers may mount. It fails if a file is modified
// while it is being read.
func (s *streams) PackVolumeInUse(ctx context.Context, node swarm.NodeID, volume swarm.VolumeID, to io.Writer) (swarm.Digest, error) {
	return s.download(ctx, node, wire.Open{Backup: &swarm.BackupRequest{Volume: volume, Task: swarm.PackInUse}}, to)
}

// upload streams the reader's data to a node and returns the node's final frame. After the data, it
// sends a digest for the node to verify. The finalDigest function computes that digest from the
// digest of the bytes sent.
func (s *streams) upload(ctx context.Context, node swarm.NodeID, request wire.Open, from io.ReadCloser, finalDigest func(digest swarm.Digest) swarm.Digest) (swarm.VolumeFrame, error) {
	defer from.Close()
	a, err := s.open(ctx, node, request, 0)
	if err != nil {
		return swarm.VolumeFrame{}, err
	}
	defer a.close()

	var resp swarm.VolumeFrame
	group, ctx := errgroup.WithContext(ctx)
	defer context.AfterFunc(ctx, func() { a.close(); from.Close() })()
	group.Go(func() error {
		digest, err := sendAll(a, from)
		if err != nil {
			return err
		}
		return sendError(a, a.stream.Send(&wire.DownFrame{Volume: &swarm.VolumeFrame{Digest: finalDigest(digest)}}))
	})
	group.Go(func() error {
		for resp.Digest == "" { // frames without a digest report progress
			frame, err := receive(a, wire.BackupRPC)
			if err != nil {
				return err
			}
			resp = *frame
		}
		return nil
	})
	return resp, group.Wait()
}

// sendAll sends the contents of from and returns their digest.
func sendAll(a *attached, from io.Reader) (swarm.Digest, error) {
	sum, buf := sha256.New(), make([]byte, wire.ChunkSize)
	for {
		n, err := from.Read(buf)
		sum.Write(buf[:n])
		if n > 0 {
			if err := a.stream.Send(&wire.DownFrame{Volume: &swarm.VolumeFrame{Data: buf[:n]}}); err != nil {
				return "", sendError(a, err)
			}
		}
		if errors.Is(err, io.EOF) {
			return swarm.Digest("sha256:" + hex.EncodeToString(sum.Sum(nil))), nil
		}
		if err != nil {
			return "", err
		}
	}
}

// sendError wraps an error returned by Send. It ignores io.EOF, because in that case Recv returns
// the real error.
func sendError(a *attached, err error) error {
	if err == nil || errors.Is(err, io.EOF) {
		return nil
	}
	return fmt.Errorf("node %q: %w", a.node, err)
}

// ReadBackup downloads a backup from its node. On error, the output may be incomplete.
func (s *streams) ReadBackup(ctx context.Context, backup swarm.Backup, to io.Writer) error {
	request := swarm.BackupRequest{Volume: backup.Volume, ID: backup.ID, Task: swarm.ReadBackup}
	digest, err := s.download(ctx, backup.Node, wire.Open{Backup: &request}, to)
	if err == nil && digest != backup.Digest {
		err = fmt.Errorf("node %q: backup %s is %w: expected digest %s, got %s", backup.Node, backup.ID, control.ErrCorruptBackup, backup.Digest, digest)
	}
	return err
}

// download copies a node's stream to the writer and returns the digest that the node sends at the
// end.
func (s *streams) download(ctx context.Context, node swarm.NodeID, request wire.Open, to io.Writer) (swarm.Digest, error) {
	a, err := s.open(ctx, node, request, 0)
	if err != nil {
		return "", err
	}
	defer a.close()
	defer context.AfterFunc(ctx, a.close)()
	for {
		frame, err := receive(a, wire.BackupRPC)
		if err != nil {
			return "", err
		}
		if frame.Digest != "" {
			return frame.Digest, nil
		}
		if _, err := to.Write(frame.Data); err != nil {
			return "", err
		}
	}
}

// ServeBackup sends a node a request that transfers no data, and waits for it to complete.
func (s *streams) ServeBackup(ctx context.Context, node swarm.NodeID, request swarm.BackupRequest) error {
	_, err := callNode(ctx, s, node, wire.BackupRPC, &request)
	return err
}

// maxStderrTail is how many trailing bytes of a command's stderr are included in its error.
const maxStderrTail = 300

// Command runs a command in a running task and waits for it to exit. input may be nil. A non-zero
// exit code is an error that includes the tail of stderr. The node redacts that and, unless the request
// sets Whole, the output, of which only the end arrives.
func (s *streams) Command(ctx context.Context, request swarm.ExecRequest, input io.Reader, output io.Writer) error {
	request.Stdin, request.Redact = input != nil, true
	process, err := s.Exec(ctx, request)
	if err != nil {
		return err
	}
	defer process.attached.close()
	inputErr := make(chan error, 1)
	if input != nil {
		go copyStdin(process, input, inputErr) // exits with the process
	}

	var stderr []byte
	for {
		frame, err := process.Recv()
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		if err != nil {
			select {
			case readErr := <-inputErr:
				return readErr
			default:
				return err
			}
		}
		if len(frame.Stdout) > 0 {
			if _, err := output.Write(frame.Stdout); err != nil {
				return err
			}
		}
		stderr = append(stderr, frame.Stderr...)
		stderr = stderr[max(0, len(stderr)-maxStderrTail):]
		if frame.Exit == nil {
			continue
		}
		if *frame.Exit == 0 {
			return nil
		}
		return exitError(*frame.Exit, stderr)
	}
}

// copyStdin copies input to the process's stdin. If reading fails, it reports the error on inputErr
// and kills the process, so that a truncated backup is not mistaken for a complete one.
func copyStdin(process *Exec, input io.Reader, inputErr chan<- error) {
	buf := make([]byte, wire.ChunkSize)
	for {
		n, err := input.Read(buf)
		if n > 0 && process.Send(swarm.ExecFrame{Stdin: buf[:n]}) != nil {
			return
		}
		if errors.Is(err, io.EOF) {
			_ = process.Send(swarm.ExecFrame{EOF: true}) // the process may have exited already
			return
		}
		if err != nil {
			inputErr <- err
			process.attached.close()
			return
		}
	}
}

// exitError describes a command's non-zero exit, with its stderr collapsed into one line. It does
// not name the program, because any word of the command can be a secret.
func exitError(code int, stderr []byte) error {
	const killed = 128 + 9
	text := strings.Join(strings.Fields(strings.ToValidUTF8(string(stderr), "")), " ")
	if text == "" && code == killed {
		text = "it was killed, because its container was stopped or ran out of memory"
	}
	return commandError{code, cmp.Or(text, "no error output")}
}

// commandError is a command's non-zero exit.
type commandError struct {
	code   int
	stderr string
}

func (e commandError) Error() string {
	return fmt.Sprintf("the command exited with %d: %s", e.code, e.stderr)
}

// ExitCode lets a caller report the failure without the command's output.
func (e commandError) ExitCode() int { return e.code }
