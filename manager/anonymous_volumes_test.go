package manager

import (
	"slices"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

func TestAnonymousVolumeKeepsANameThatItWasGiven(t *testing.T) {
	s := newSite(t)
	s.image("1")
	const file = "services: {db: {image: REGISTRY/web:1, deploy: {update_config: {monitor: 0s}}, volumes: "
	s.push(map[string]string{"shop/compose.yaml": file + "[db-data:/data]}}\nvolumes: {db-data: {}}"}) // as an earlier release rendered it
	s.healthy("shop")
	s.pushAndSync(map[string]string{"shop/compose.yaml": file + "[/data, /more]}}"})
	s.healthy("shop")
	if got := s.mounts("shop"); !slices.Equal(got, []string{"db-data", ""}) {
		t.Errorf("db mounts %q, want only the existing volume named", got)
	}
}

func TestCanaryCannotShareAnImageVolumeWithTheOnlyReplica(t *testing.T) {
	s := newSite(t)
	s.imageWith("db:1", v1.Config{Volumes: map[string]struct{}{"/data": {}}})
	s.push(map[string]string{"shop/compose.yaml": "services: {db: {image: REGISTRY/db:1, x-gitswarm: {canary: true}}}"})
	s.refusedFor("shop", "would both write to the anonymous volume at /data")
}

func TestPlanNamesTheAnonymousDataOfAReplicaThatIsScaledAway(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": anonymousData})
	s.healthy("shop")
	for replicas, want := range map[string]int{"replicas: 1": 1, "replicas: 0": 0} {
		plan := s.planned(strings.Replace(anonymousData, "replicas: 2", replicas, 1))
		if got := strings.Count(plan, "anonymous volume at /data is deleted"); got != want {
			t.Errorf("%s: the plan names %d losses, want %d:\n%s", replicas, got, want, plan)
		}
	}
}
