package dispatcher

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

// Offsite has a node operate on a backup target and waits for the result. The output receives the
// archive of swarm.PackSnapshot, or each line of swarm.UploadLog and swarm.UploadBase in one write as
// it arrives, and may otherwise be nil. A backup command's non-zero exit code is an error that
// includes the tail of its stderr.
func (s *streams) Offsite(ctx context.Context, node swarm.NodeID, request swarm.OffsiteRequest, output io.Writer) (swarm.OffsiteResponse, error) {
	a, err := s.open(ctx, node, wire.Open{Offsite: &request}, 0)
	if err != nil {
		return swarm.OffsiteResponse{}, err
	}
	defer a.close()
	defer context.AfterFunc(ctx, a.close)()
	var stderr []byte
	for {
		m, err := a.recv()
		switch {
		case errors.Is(err, io.EOF):
			err = fmt.Errorf("node %q: %w", node, io.ErrUnexpectedEOF)
		case err != nil:
		case m.Offsite != nil:
			return *m.Offsite, nil
		case m.Volume != nil && output != nil:
			_, err = output.Write(m.Volume.Data)
		case m.Exec != nil && request.Exec != nil:
			stderr = append(stderr, m.Exec.Stderr...)
			stderr = stderr[max(0, len(stderr)-maxStderrTail):]
			if exit := m.Exec.Exit; exit != nil && *exit != 0 {
				err = exitError(*exit, stderr)
			}
		default:
			err = fmt.Errorf("node %q: its build does not support backup targets: run `gitswarm cluster upgrade`", node)
		}
		if err != nil {
			return swarm.OffsiteResponse{}, err
		}
	}
}
