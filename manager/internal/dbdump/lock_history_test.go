package dbdump

import (
	"slices"
	"testing"
	"time"
)

func TestLockHistoryKeepsTheLongestUninterruptedLock(t *testing.T) {
	relations := map[string]relation{
		"1/1": {ID: "1/1", Root: "1/1", Name: "item", Size: 9},
		"1/2": {ID: "1/2", Root: "1/1", Name: "item"},
	}
	h := &lockHistory{relations: relations, tables: map[string]*tableLocks{}, started: make(chan struct{})}
	for _, sample := range []string{
		"1000 ", "1100 1/1=ShareLock 1/7=AccessExclusiveLock", "4000 1/2=AccessExclusiveLock 1/1=ShareLock", "4200 ",
		"4300 1/1=AccessExclusiveLock", "4400 ",
	} {
		if err := h.add(sample); err != nil || h.gap != nil {
			t.Fatal(err, h.gap)
		}
	}
	want := []TableEffect{{Name: "item", Size: 9, Lock: "ACCESS EXCLUSIVE", Held: 200 * time.Millisecond, WritesBlocked: 3100 * time.Millisecond}}
	for _, after := range []map[string]relation{relations, nil} {
		if got := h.effects(after); !slices.Equal(got, want) {
			t.Errorf("effects = %+v, want %+v", got, want)
		}
	}
	if err := h.add("60000 "); err != nil || h.gap == nil {
		t.Errorf("a minute without samples gives error %v and gap %v", err, h.gap)
	}
}
