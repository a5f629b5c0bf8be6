package nodeagent

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

func (a *Agent) serveImageCommand(ctx context.Context, up wire.Attached, command wire.ImageCommand, frames <-chan wire.DownFrame) (err error) {
	store := a.runtime.blobs
	if store == nil {
		return errUnsupported
	}
	manager := &syncStream{up: up, frames: frames}
	defer manager.close()
	var result wire.ImageResult
	switch command.Action {
	case wire.ImageSend:
		return a.sendImage(ctx, store, manager, command)
	case wire.ImageReceive:
		return a.receiveImage(ctx, manager, command)
	case wire.ImageProbe:
		result.State, err = imageState(ctx, store, command.Manifest)
	case wire.ImageCheck:
		result.Missing, err = missingImages(ctx, store, command.Digests)
	case wire.ImageCopy:
		if swarm.IsClusterImage(command.Name) {
			err = store.FetchImage(ctx, nil, command.Name, command.Manifest)
		} else {
			err = store.CacheImage(ctx, command.Name, command.Manifest)
		}
	case wire.ImagePrePull:
		access := func(ctx context.Context) swarm.RegistryAccess { return a.registry(ctx, swarm.RegistryOf(command.Name)) }
		err = store.PrePull(ctx, access, command.Name, command.Manifest)
	case wire.ImageImport:
		if err = store.ImportImage(ctx, command.Name, command.Manifest); err == nil {
			result.Blobs, err = store.ImageBlobs(ctx, command.Manifest)
		}
	case wire.BlobCheck:
		result.Missing = slices.DeleteFunc(command.Digests, func(blob swarm.Digest) bool { return store.HasBlob(ctx, blob) })
	case wire.BlobRead, wire.BlobWrite:
		err = transferBlob(ctx, store, manager, command)
	case wire.PreviewCacheRemove:
		err = a.config.Builder.removePreviewCache(ctx, command.Name)
	default:
		err = fmt.Errorf("unknown image action %q: run `gitswarm cluster upgrade`", command.Action)
	}
	if err != nil {
		return err
	}
	return up.Send(&wire.UpFrame{Image: &result})
}

func imageState(ctx context.Context, store blobStore, manifest swarm.Digest) (wire.ImageState, error) {
	active, fromRegistry := store.Downloading(manifest) // first, so that a download that ends now is not missed
	stored, err := store.HasImage(ctx, manifest)
	switch {
	case stored || fromRegistry:
		return wire.ImageServable, nil
	case active:
		return wire.ImageFollowing, nil
	}
	return wire.ImageAbsent, err
}

func missingImages(ctx context.Context, store blobStore, manifests []swarm.Digest) (missing []swarm.Digest, err error) {
	for _, manifest := range manifests {
		_, incomplete := store.ImageBlobs(ctx, manifest)
		stored, err := store.HasImage(ctx, manifest)
		if err != nil { // an outage of containerd is not a lost image
			return nil, err
		}
		if !stored || incomplete != nil {
			missing = append(missing, manifest)
		}
	}
	return missing, nil
}

// transferBlob copies a blob from or to the leader.
func transferBlob(ctx context.Context, store blobStore, manager *syncStream, command wire.ImageCommand) error {
	leader := manager.relay(func() {})
	defer leader.Close()
	if command.Action == wire.BlobWrite {
		return store.WriteBlob(ctx, command.Blob, leader)
	}
	blob, err := store.ServeBlob(ctx, command.Manifest, command.Blob.Digest, 0)
	if err != nil {
		return err
	}
	defer blob.Close()
	_, err = io.CopyBuffer(leader, blob, make([]byte, wire.ChunkSize))
	return err
}
