package nodeagent

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"strings"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/nodeagent/archive"
	"github.com/gitswarm/gitswarm/swarm"
)

// A volume that cannot be synced (see volume_sync.go) moves in one piece through a manager. The
// source node packs the volume. The destination unpacks it next to its other volumes and verifies it
// before putting it in place.

// progressInterval is the number of bytes verified between progress frames.
const progressInterval = 64 << 20

func (a *Agent) serveVolume(ctx context.Context, up wire.Attached, request swarm.VolumeRequest, frames <-chan wire.DownFrame) error {
	volumes := a.runtime
	send := func(frame swarm.VolumeFrame) error { return up.Send(&wire.UpFrame{Volume: &frame}) }
	switch {
	case strings.HasPrefix(string(request.Volume), ".anonymous/"): // a size of zero would make that leader give up the data
		return errors.New("anonymous volumes cannot move until the managers are upgraded; run `gitswarm cluster upgrade`")
	case request.Measure:
		size, free, err := volumes.MeasureVolume(ctx, request.Volume)
		if err != nil {
			return err
		}
		return send(swarm.VolumeFrame{Size: size, Free: free})
	case request.Take:
		return receiveVolume(ctx, volumes, request.Volume, send, frames)
	}

	if err := a.checkVolume(request.Volume); err != nil { // other files must not pass for a backup
		return err
	}
	out := &frameWriter{send: send}
	buffered := bufio.NewWriterSize(out, wire.ChunkSize)
	digest, err := volumes.PackVolume(ctx, request.Volume, buffered, func(read int64) { out.done += read })
	if err != nil {
		return err
	}
	if err := buffered.Flush(); err != nil {
		return err
	}
	return send(swarm.VolumeFrame{Done: out.done, Digest: digest})
}

// packCopy writes an archive of a copy that is not in use. The ID is the one from the list of copies.
func (a *Agent) packCopy(ctx context.Context, volume swarm.VolumeID, id string, to io.Writer) (files swarm.Digest, err error) {
	switch kind, standby := copies.Kind(id), a.standbyStore(); {
	case kind == copies.Moved || kind == copies.Found:
		return a.runtime.PackVolume(ctx, volume, to, nil)
	case standby == nil || a.runtime.aside == nil:
		return "", errUnsupported
	case kind == copies.Standby:
		err = standby.Read(ctx, volume, func(ctx context.Context, dir string) error {
			sum, err := archive.Pack(ctx, dir, to, nil)
			files = sum.Digest
			return err
		})
		return files, err
	}
	return a.runtime.aside.PackAside(ctx, volume, id, to)
}

func receiveVolume(ctx context.Context, volumes volumeStore, id swarm.VolumeID, send func(swarm.VolumeFrame) error, frames <-chan wire.DownFrame) error {
	from := &frameReader{frames: frames}
	checked, reported := int64(0), int64(0)
	err := volumes.UnpackVolume(ctx, id, from, func() swarm.Digest { return from.digest }, func(read int64) {
		if checked += read; checked-reported >= progressInterval {
			reported = checked
			_ = send(swarm.VolumeFrame{Done: checked}) // ctx is canceled if the manager disconnects
		}
	})
	if err != nil {
		return err
	}
	return send(swarm.VolumeFrame{Done: checked, Digest: from.digest})
}

// frameWriter is an io.Writer that sends volume frames.
type frameWriter struct {
	send func(swarm.VolumeFrame) error
	done int64 // bytes on disk packed so far
}

// Write sends p as one frame.
func (w *frameWriter) Write(p []byte) (int, error) {
	if err := w.send(swarm.VolumeFrame{Data: bytes.Clone(p), Done: w.done}); err != nil {
		return 0, err
	}
	return len(p), nil
}

// frameReader is an io.Reader over the frames of volume data that a manager sends. The last frame
// contains the digest.
type frameReader struct {
	frames <-chan wire.DownFrame
	buf    []byte
	digest swarm.Digest
}

// Read implements io.Reader. It returns io.ErrUnexpectedEOF if the stream ends without a digest.
func (r *frameReader) Read(p []byte) (int, error) {
	for len(r.buf) == 0 {
		if r.digest != "" {
			return 0, io.EOF
		}
		frame, more := <-r.frames
		switch {
		case !more:
			return 0, io.ErrUnexpectedEOF
		case frame.Volume != nil:
			r.buf, r.digest = frame.Volume.Data, frame.Volume.Digest
		}
	}
	n := copy(p, r.buf)
	r.buf = r.buf[n:]
	return n, nil
}
