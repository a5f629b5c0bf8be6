package manager

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
)

// startFirst is a service of two replicas that has something of its nodes.
func startFirst(version, deploy, more string) string {
	return "services:\n  web:\n    image: REGISTRY/web:1\n    environment: {V: '" + version + "'}\n" + more +
		"    deploy:\n      replicas: 2\n      update_config: {order: start-first, monitor: 0s}\n      " + deploy + "\n"
}

// TestWhatHasNoRoomBesideItsPredecessorStopsThatFirst: on two nodes, where each
// of two replicas holds what its successor needs.
func TestWhatHasNoRoomBesideItsPredecessorStopsThatFirst(t *testing.T) {
	for name, held := range map[string]struct{ deploy, more, why string }{
		"a port of its host":   {"labels: {a: b}", "    ports: [{target: 80, published: 8080, mode: host}]\n", "port 8080/tcp is in use by"},
		"reserved memory":      {"resources: {reservations: {memory: 5g}}", "", "not enough memory"},
		"the last of its node": {"placement: {max_replicas_per_node: 1}", "", "max_replicas_per_node 1 is reached"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			s.join("n2")
			s.image("1")
			s.push(map[string]string{"shop/compose.yaml": startFirst("1", held.deploy, held.more)})
			s.healthy("shop")

			next := startFirst("2", held.deploy, held.more)
			if plan := s.planned(next); strings.Count(plan, "stops before its replacement starts because no node has capacity for both: "+held.why) != 2 {
				t.Errorf("the plan does not say of both replicas why they stop first:\n%s", plan)
			}
			fewest := s.fewest("shop")
			s.push(map[string]string{"shop/compose.yaml": next})
			s.synced()
			s.healthy("shop")
			if least := fewest(); least != 1 {
				t.Errorf("at the fewest %d replicas served, want 1: one after the other makes room", least)
			}
		})
	}
}

func TestWhatHasRoomOnAnotherNodeStartsFirst(t *testing.T) {
	s := newSite(t)
	s.join("n2", "n3")
	s.image("1")
	reserved := "resources: {reservations: {memory: 5g}}"
	s.push(map[string]string{"shop/compose.yaml": startFirst("1", reserved, "")})
	s.healthy("shop")

	if plan := s.planned(startFirst("2", reserved, "")); strings.Contains(plan, "no node has capacity") {
		t.Errorf("the third node has room, and the plan says:\n%s", plan)
	}
	fewest := s.fewest("shop")
	s.push(map[string]string{"shop/compose.yaml": startFirst("2", reserved, "")})
	s.synced()
	s.healthy("shop")
	if least := fewest(); least < 2 {
		t.Errorf("meanwhile only %d of 2 replicas served", least)
	}
}

// planned is what a compose file would change.
func (s *site) planned(text string) string {
	s.Helper()
	dir := s.TempDir()
	must(s.T, os.MkdirAll(filepath.Join(dir, "shop"), 0o755))
	must(s.T, os.WriteFile(filepath.Join(dir, "shop", "compose.yaml"), []byte(strings.ReplaceAll(text, "REGISTRY", s.registry)), 0o600))
	result, err := s.manager.Plan(s.Context(), control.PlanRequest{Dir: dir})
	must(s.T, err)
	if len(result.Stacks) != 1 || result.Stacks[0].Problem != nil {
		s.Fatalf("the plan has %+v, want one stack without a problem", result.Stacks)
	}
	return result.Stacks[0].Plan.String()
}
