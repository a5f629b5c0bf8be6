package manager

import (
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestServicesOnDifferentNodesGainOneCopyOfAVolume(t *testing.T) {
	s := siteBeforeMove(t, web("1", ""))
	s.join("n2")
	s.set("n2", "", func(n *swarm.Node) { n.Description.Level = swarm.Level })
	push := func(first, mounts string) {
		service := func(name, constraint string) string {
			return "  " + name + ": {image: REGISTRY/web:1, volumes: [" + mounts + "], " +
				"deploy: {placement: {constraints: [" + constraint + "]}, update_config: {monitor: 0s}}}\n"
		}
		services := service("app", first) + service("worker", "node.id==n2")
		s.pushAndApprove(map[string]string{"shop/compose.yaml": web("1", services) + "volumes: {files: {}}\n"})
	}
	push("node.id==n1", "")
	s.healthy("shop")
	push("node.id==n1", "files:/files")
	s.untilStatusReports("app, worker would share the new volume shop/files")
	push("", "files:/files")
	s.healthy("shop")
	if copies := s.config.Store.View().CopiesOf("shop/files"); len(copies) != 1 || copies[0].Node != "n2" {
		t.Errorf("got %+v, want one copy on n2", copies)
	}
}
