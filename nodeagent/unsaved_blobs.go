package nodeagent

import (
	"maps"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// unsavedBlobs holds the blobs that could not be cached, usually because the disk was full. Nothing
// fetches them again while they are in use, but the node needs them after a reboot without a manager.
type unsavedBlobs struct {
	mu    sync.Mutex
	blobs map[swarm.Digest][]byte
}

func (u *unsavedBlobs) add(digest swarm.Digest, data []byte) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.blobs == nil {
		u.blobs = map[swarm.Digest][]byte{}
	}
	u.blobs[digest] = data
}

// retryTimer fires when save is due. It is nil if there is nothing to save.
func (u *unsavedBlobs) retryTimer() <-chan time.Time {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.blobs) == 0 {
		return nil
	}
	return time.After(saveRetryInterval)
}

// save tries to cache the live blobs, and drops the others.
func (u *unsavedBlobs) save(to *keeper, live map[swarm.Digest]bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	maps.DeleteFunc(u.blobs, func(digest swarm.Digest, data []byte) bool {
		return !live[digest] || to.saveBlob(digest, data) == nil
	})
}
