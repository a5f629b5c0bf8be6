package dbdump

import (
	"slices"
	"testing"
)

func TestTablesAreMatchedByNameAfterAMajorUpgrade(t *testing.T) {
	table := func(system int64, id, name string, file int64) relation {
		return relation{System: system, ID: id, Root: id, Database: "shop", Name: name, File: file}
	}
	history := lockHistory{relations: map[string]relation{
		"1/1": table(15, "1/1", "orders", 1), "1/2": table(15, "1/2", "legacy", 2), "1/3": table(15, "1/3", "users", 3),
	}}
	got := history.effects(map[string]relation{"1/2": table(18, "1/2", "orders", 7), "1/4": table(18, "1/4", "users", 8)})
	if want := []TableEffect{{Database: "shop", Name: "legacy", Dropped: true}}; !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
