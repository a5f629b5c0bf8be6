package seeding

import (
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestGrantCoversOnlyItsServiceReceiverAndKindOfData(t *testing.T) {
	for name, tt := range map[string]struct {
		grant            swarm.Grant
		masked, unmasked bool
	}{
		"masked":           {swarm.Grant{Stack: "shop", Rule: MaskedData, Value: Previews}, true, false},
		"unmasked":         {swarm.Grant{Stack: "shop", Service: "db", Rule: UnmaskedData, Value: Previews}, true, true},
		"another service":  {grant: swarm.Grant{Stack: "shop", Service: "web", Rule: UnmaskedData, Value: Previews}},
		"another stack":    {grant: swarm.Grant{Stack: "blog", Rule: UnmaskedData, Value: Previews}},
		"another receiver": {grant: swarm.Grant{Stack: "shop", Rule: UnmaskedData, Value: "staging"}},
		"no receiver":      {grant: swarm.Grant{Stack: "shop", Rule: UnmaskedData}},
		"another rule":     {grant: swarm.Grant{Stack: "shop", Rule: "privileged", Value: Previews}},
	} {
		grants := []swarm.Grant{tt.grant}
		masked, unmasked := Permits(grants, "shop/db", Previews, true), Permits(grants, "shop/db", Previews, false)
		if masked != tt.masked || unmasked != tt.unmasked {
			t.Errorf("%s: permits masked data: %t, unmasked data: %t", name, masked, unmasked)
		}
	}
}

func TestDataComesOnlyFromTheSameRepository(t *testing.T) {
	staging := swarm.Source{ID: "staging", URL: "shop.git", Environment: "staging"}
	sources := []swarm.Source{{ID: "blog", URL: "blog.git", Environment: "live"}, staging}
	if found, ok := FindSource(sources, staging, "live"); ok {
		t.Errorf("found source %s of another repository", found.ID)
	}
	sources = append(sources, swarm.Source{ID: "shop", URL: "shop.git", Environment: "live"})
	if found, _ := FindSource(sources, staging, "live"); found.ID != "shop" {
		t.Errorf("found source %q, want shop", found.ID)
	}
}

func TestSeedChangesWithItsBackupImageAndMask(t *testing.T) {
	mask := &swarm.MaskPolicy{File: "mask.sql", Input: "TRUNCATE a;"}
	id := ID("20270108-031500", "postgres:18", mask)
	if next := ID("20270109-031500", "postgres:18", mask); next == id || !SameRecipe(id, next) {
		t.Errorf("seeds %s and %s of two backups must differ only in the backup", id, next)
	}
	for _, other := range []string{
		ID("20270108-031500", "postgres:17", mask),
		ID("20270108-031500", "postgres:18", nil),
		ID("20270108-031500", "postgres:18", &swarm.MaskPolicy{File: "mask.sql", Input: "TRUNCATE b;"}),
		ID("20270108-031500", "postgres:18", &swarm.MaskPolicy{File: "mask.sql", Input: "TRUNCATE a;", Command: []string{"true"}}),
	} {
		if SameRecipe(id, other) {
			t.Errorf("seed %s has the recipe of %s", other, id)
		}
	}
}
