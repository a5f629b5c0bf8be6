package manager

import (
	"fmt"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/swarm"
)

// ImagePusher returns the receiver of `gitswarm image push`.
func (m *Manager) ImagePusher() control.ImagePusher { return m.pusher }

// resolvePushed looks up an image that was uploaded with `gitswarm image push`.
func (s *clusterState) resolvePushed(name string) (swarm.ImageFacts, error) {
	view := s.store.View()
	image, found := view.PushedImage(name)
	switch {
	case !found:
		return swarm.ImageFacts{}, fmt.Errorf("image %s has not been pushed; upload it with `gitswarm image push`", name)
	case !view.ImageAvailable(image.Manifest):
		return swarm.ImageFacts{}, fmt.Errorf("no running node has image %s; upload it again with `gitswarm image push`", name)
	}
	return image.Facts, nil
}
