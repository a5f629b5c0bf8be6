package nodeagent

import (
	"bufio"
	"context"
	"io"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/nodeagent/backups"
	"github.com/gitswarm/gitswarm/swarm"
)

// serveBackup handles a backup or restore request. The request concerns either one of this node's
// volumes or a backup that this node stores for another node.
func (a *Agent) serveBackup(ctx context.Context, up wire.Attached, request swarm.BackupRequest, frames <-chan wire.DownFrame) error {
	files := backups.Files{Dir: a.config.Backups}
	send := func(frame swarm.VolumeFrame) error { return up.Send(&wire.UpFrame{Volume: &frame}) }
	var err error
	switch request.Task {
	case swarm.ReadBackup:
		return sendContent(send, func(to io.Writer) (swarm.Digest, error) { return files.Read(request.Volume, request.ID, to) })
	case swarm.ReadManifests:
		return sendContent(send, files.ReadManifests)
	case swarm.ListAside:
		return sendContent(send, func(to io.Writer) (swarm.Digest, error) { return a.listAside(request.Volume, to) })
	case swarm.PackInUse:
		return sendContent(send, func(to io.Writer) (swarm.Digest, error) { return a.packInUse(ctx, request.Volume, to) })
	case swarm.PackLive:
		return sendContent(send, func(to io.Writer) (swarm.Digest, error) { return a.packLive(ctx, request.Volume, to) })
	case swarm.FindFiles:
		var found bool
		if found, err = a.hasFiles(request.Volume); found {
			return send(swarm.VolumeFrame{Size: 1})
		}
	case swarm.PackCopy:
		return sendContent(send, func(to io.Writer) (swarm.Digest, error) { return a.packCopy(ctx, request.Volume, request.ID, to) })
	case swarm.StoreManifest:
		err = files.WriteManifest(request.Volume, request.ID, request.Manifest)
	case swarm.KeepBackup:
		from := &frameReader{frames: frames}
		size, err := files.Write(request.Volume, request.ID, from, func() swarm.Digest { return from.digest })
		if err != nil {
			return err
		}
		return send(swarm.VolumeFrame{Size: size, Digest: from.digest})
	case swarm.MeasureBackups:
		if err := a.checkFirstStart(request.Volume); err != nil {
			return err
		}
		free, err := files.Available()
		if err != nil {
			return err
		}
		return send(swarm.VolumeFrame{Free: free})
	case swarm.RemoveBackup:
		err = files.Remove(request.Volume, request.ID)
	default:
		err = a.swapVolume(ctx, request)
	}
	if err != nil {
		return err
	}
	return send(swarm.VolumeFrame{})
}

// sendContent sends what read writes, followed by the digest that it returns.
func sendContent(send func(swarm.VolumeFrame) error, read func(io.Writer) (swarm.Digest, error)) error {
	buffered := bufio.NewWriterSize(&frameWriter{send: send}, wire.ChunkSize)
	digest, err := read(buffered)
	if err == nil {
		err = buffered.Flush()
	}
	if err != nil {
		return err
	}
	return send(swarm.VolumeFrame{Digest: digest})
}
