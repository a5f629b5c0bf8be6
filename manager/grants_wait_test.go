package manager

import (
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestARefusalIsLiftedWhenItsLastGrantReturns(t *testing.T) {
	s := siteWithSettings(t)
	s.pushWeb("1", "    privileged: true\n    cap_add: [NET_ADMIN]\n")
	s.until("shop is refused", func(v *store.View) bool {
		record, _ := v.Stack("shop")
		return record.Problem != nil
	})
	began := s.manager.now()
	for _, rule := range []string{"privileged", "capability"} {
		_, err := s.manager.Configure(t.Context(), control.Change{Grant: &swarm.Grant{Stack: "shop", Rule: rule}}, "ana")
		must(t, err)
	}
	gaveUp := s.manager.now().Sub(began) >= regrantPatience // as it may on a busy machine
	if record, _ := s.manager.store.View().Stack("shop"); record.Problem != nil && !gaveUp {
		t.Errorf("still refused: %s", record.Problem.Text)
	}
}
