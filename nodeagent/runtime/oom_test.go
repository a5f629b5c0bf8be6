package runtime

import "testing"

func TestOOMKillsInARunningContainerAreCounted(t *testing.T) {
	r := shared.open(t)
	spec := shell(t, "for i in 1 2; do tail /dev/zero; done 2>/dev/null; echo survived; sleep 1000")
	spec.Limits.Memory = 16 << 20
	before := r.HostOOMKills()
	hungry, modest := started(t, spec), started(t, tinySpec(t))
	waitLog(t, hungry.ID, "survived\n")
	if kills := r.OOMKills(); kills[hungry.ID] != 2 || kills[modest.ID] != 0 {
		t.Errorf("kills are %v, want 2 of %s", kills, hungry.ID)
	}
	if now := r.HostOOMKills(); now < before+2 {
		t.Errorf("the host's counter went from %d to %d", before, now)
	}
}
