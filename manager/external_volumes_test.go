package manager

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func externalVolume(name string) string {
	return strings.Replace(volumeCalled(name, ""), name+": {}", name+": {external: true}", 1)
}

func TestStackWaitsForAMissingExternalVolume(t *testing.T) {
	s := siteWithData(t)
	_, err := s.manager.CreateVolume(t.Context(), "customer-files", "n1", nil, "ana")
	must(t, err)
	s.push(map[string]string{"files/compose.yaml": externalVolume("customer-file")})
	s.refusedFor("files", "if you mean customer-files, or create it with `gitswarm volume create customer-file`")

	_, err = s.manager.CreateVolume(t.Context(), "customer-file", "n1", nil, "ana")
	must(t, err)
	s.healthy("files")
	if got := s.mounts("files"); len(got) != 1 || got[0] != string(swarm.NewExternalVolumeID("customer-file")) {
		t.Errorf("the stack mounts %v", got)
	}
}

func TestStackKeepsItsOwnVolumeThatIsDeclaredExternal(t *testing.T) {
	s := siteWithData(t)
	s.push(map[string]string{"shop/compose.yaml": externalVolume("pg")})
	s.synced()
	if s.healthy("shop"); !s.hasWarning("shop", "keeps its own volume") || s.mounts("shop")[0] != "pg" {
		t.Errorf("the stack mounts %v, with warnings %v", s.mounts("shop"), s.record("shop").Warnings)
	}
}
