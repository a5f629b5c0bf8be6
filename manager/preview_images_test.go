package manager

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
)

func TestPreviewFollowsOnlyTheTagsThatProductionDoesNotRun(t *testing.T) {
	db := strings.TrimPrefix(named("db", web("3", "")), "services:\n")
	s := newPreviewSite(t, fileSet{"shop/compose.yaml": web("${GITSWARM_PREVIEW:-1}", "") + db}, "shop")
	s.image("pr-1")
	s.deploy(fileSet{"shop/src": "1"}, control.PreviewOrder{}, "shop")
	app, database := s.service("pr-1-shop", "web").Image, s.service("pr-1-shop", "db").Image

	s.image("pr-1", "80/tcp")
	s.image("3", "80/tcp")
	s.deploy(fileSet{"shop/src": "2"}, control.PreviewOrder{}, "shop")
	if s.service("pr-1-shop", "web").Image.Manifest == app.Manifest {
		t.Error("the new commit runs the image of the old one")
	}
	if s.service("pr-1-shop", "db").Image.Manifest != database.Manifest {
		t.Error("the new commit has replaced the database")
	}
}
