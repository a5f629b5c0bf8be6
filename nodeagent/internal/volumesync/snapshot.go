package volumesync

import (
	"cmp"
	"context"
	"errors"
	"net"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Snapshot makes a crash-consistent copy of a volume on the same node, and returns its directory. It is a first
// sync between two ends of a pipe, so the pause covers only the files that changed while the rest was copied.
// Everything is written below scratch, which must be on the volume's file system and which the caller deletes.
func Snapshot(ctx context.Context, scratch string, volumes Volumes, id swarm.VolumeID,
	whileFrozen func(ctx context.Context, capture func(context.Context) error) (time.Duration, error),
) (string, error) {
	store, err := Open(scratch, volumes)
	if err != nil {
		return "", err
	}
	ids := []swarm.VolumeID{id}
	sending, receiving := net.Pipe()
	received := make(chan error, 1)
	go func() { received <- store.Receive(ctx, receiving, ids, new(Progress)) }()
	_, err = store.Send(ctx, sending, Source{
		VolumeSync: swarm.VolumeSync{Volumes: ids, To: "snapshot", Mode: swarm.SyncConsistent},
		Progress:   new(Progress), Now: time.Now, WhileFrozen: whileFrozen,
		Stamps: func() ([]swarm.VolumeStamp, error) { return make([]swarm.VolumeStamp, len(ids)), nil },
		Unused: func(context.Context) error { return nil }, // only a final sync asks
	})
	if receiveErr := <-received; errors.Is(err, ErrDisconnected) {
		err = cmp.Or(receiveErr, err)
	}
	return store.treeDir(id), err
}
