//go:build data

package e2e

import (
	"path/filepath"
	"testing"
)

func TestPushedImageIsRestoredFromTheBucket(t *testing.T) {
	s := newSite(t)
	archive := filepath.Join(s.dir, "app.tar")
	must(t, s.PushApp("v1"))
	must(t, s.ExportImage("app:v1", archive))
	s.on(s.old, 0, "image", "push", archive, "shop/web:1")
	s.rollOutImage("gitswarm.internal/shop/web:1", "replicas: 1")
	s.backUpState()
	s.backUpState()
	if objects := s.objects("images/"); len(objects) != 3 {
		t.Errorf("the bucket has %v, want a manifest, a configuration and a layer", objects)
	}
	must(t, s.old.Wipe())
	must(t, s.worker.Wipe())
	s.restore(s.fresh, 0)
	s.expectExactly(1, "the restored cluster runs the image", s.fresh)
}
