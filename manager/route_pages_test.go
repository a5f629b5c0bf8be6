package manager

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/manager/store"
)

func TestPagesWaitForNodeUpgradeAndAreRetained(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{
		"shop/compose.yaml": web("1", "    x-gitswarm: {http: {host: a.org, port: 80, error_page: error.html}}\n"),
		"shop/error.html":   "sorry",
	})
	s.until("the rollout waits for the node on an older build", func(v *store.View) bool {
		record, _ := v.Stack("shop")
		return strings.Contains(record.Rollout.Why, "error_page or maintenance: these nodes run an older build: one.")
	})
	node, _ := s.config.Store.View().Node("n1")
	node.Description.Level = store.Level
	s.propose(store.Command{PutNode: &node})
	s.healthy("shop")

	view := s.config.Store.View()
	endpoint, _ := view.Endpoint("shop/web")
	if live, err := s.manager.liveBlobs(t.Context(), view); err != nil || !live[endpoint.Routes[0].ErrorPage.Page] {
		t.Errorf("the page would be garbage collected and left out of backups: %v", err)
	}
}
