package manager

import (
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestWasWithAWrongNameNeedsApproval(t *testing.T) {
	for name, file := range map[string]string{
		"volume": volumeCalled("data", "shpo/pg"),
		"stack":  "x-gitswarm: {was: shpo}\n" + volumeCalled("pg", ""),
	} {
		t.Run(name, func(t *testing.T) {
			s := siteWithData(t)
			s.push(map[string]string{"store/compose.yaml": file})
			plan := s.asks("store", "x-gitswarm.was refers to shpo/pg, which does not exist")
			s.approve(plan)
			s.healthy("store")
		})
	}
}

func TestWasNeedsNoApprovalInANewCluster(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.set("n1", "", func(n *swarm.Node) { n.Description.Level = swarm.Level })
	s.push(map[string]string{"store/compose.yaml": volumeCalled("data", "shop/pg")})
	s.healthy("store")
}
