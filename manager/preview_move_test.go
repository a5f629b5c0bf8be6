package manager

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestDatabaseOfAPreviewMovesToAnotherStackWithItsData(t *testing.T) {
	s, none := newPreviewSite(t, nil), control.PreviewOrder{}
	s.reportVolumes("n1", swarm.VolumeReport{})
	s.pushAndSync(fileSet{"shop/compose.yaml": web("1", generatedForData)})
	s.healthy("shop")
	together := fileSet{"shop/compose.yaml": web("2", generatedForData)}
	s.deploy(together, none, "shop")
	password := s.passwordOf("pr-1-shop")
	check := func(stack swarm.StackName, after string) {
		t.Helper()
		s.wantPassword(stack, password, after)
		view := s.config.Store.View()
		if volumes := view.VolumesOwnedBy(stack); len(volumes) != 1 || volumes[0].ID != "pr-1-shop/data" || !volumes[0].Dropped.IsZero() {
			t.Fatalf("after %s, %s has the volumes %+v, want the first one", after, stack, volumes)
		}
		if owner := view.VolumeOwner("shop/data"); owner != "shop" {
			t.Fatalf("after %s, production's volume belongs to %s", after, owner)
		}
	}
	database := web("2", strings.Replace(generatedForData, "data: {}", "data: {x-gitswarm: {was: shop/data}}", 1))

	_, err := s.apply(fileSet{"shop/compose.yaml": together["shop/compose.yaml"], "db/compose.yaml": database}, none)
	s.refuses(err, "stack pr-1-shop still declares volume pr-1-shop/data")

	s.deploy(fileSet{"shop/compose.yaml": web("2", ""), "db/compose.yaml": database}, none, "db", "shop")
	check("pr-1-db", "the move")
	s.deploy(together, none, "shop")
	check("pr-1-shop", "a force-push that undoes it")

	s.deploy(fileSet{"shop/compose.yaml": "", "db/compose.yaml": database}, none, "db")
	check("pr-1-db", "a move out of a dropped stack")
}
