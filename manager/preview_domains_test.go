package manager

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/claims"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestPreviewServesItsURLVariablesIfHostsAreBuiltFromOne(t *testing.T) {
	shop := func(tag string) string {
		api := strings.TrimPrefix(named("api", web(tag, routed("'api.${DOMAIN}'"))), "services:\n")
		return web(tag, "    environment: {API: '${GITSWARM_PREVIEW_HOST_API:-}'}\n"+routed("'${DOMAIN}'")) + api
	}
	s := newPreviewSite(t, fileSet{"shop/compose.yaml": shop("1"), "shop/.env": "DOMAIN=${GITSWARM_PREVIEW_HOST:-shop.test}\n"}, "shop")
	login := s.deploy(fileSet{"shop/compose.yaml": shop("2")}, control.PreviewOrder{}, "shop")
	s.wantEnv("pr-1-shop", "web", fileSet{"API": "pr-1.api.shop.test"})
	if hosts := s.service("pr-1-shop", "api").Routes[0].Rule.Hosts(); !slices.Equal(hosts, []string{"pr-1.api.shop.test"}) {
		t.Errorf("the API has the hosts %v, want that of its variable", hosts)
	}
	if want := "does not serve api.pr-1.shop.test"; !strings.Contains(fmt.Sprint(login.Warnings), want) {
		t.Errorf("got the warnings %q, want %q", login.Warnings, want)
	}
}

func TestPreviewMakesWayForADomainOfProduction(t *testing.T) {
	for _, mayShare := range []bool{false, true} {
		t.Run(fmt.Sprint("grant=", mayShare), func(t *testing.T) {
			s := newPreviewSite(t, fileSet{"shop/compose.yaml": web("1", routed("shop.test"))}, "shop")
			if mayShare {
				s.propose(store.Command{PutGrants: &store.PutGrants{Grants: []swarm.Grant{{Stack: "docs", Rule: claims.HostName}}}})
			}
			s.deploy(fileSet{"shop/compose.yaml": web("2", routed("shop.test"))}, control.PreviewOrder{}, "shop")
			s.push(fileSet{"docs/compose.yaml": web("1", routed("pr-1.shop.test"))})
			s.healthy("docs")
			if endpoints := s.config.Store.View().EndpointsOf("pr-1-shop"); len(endpoints) > 0 {
				t.Fatalf("the preview shares production's domain: %+v", endpoints)
			}
			s.waitForRemoval("pr-1-shop")
		})
	}
}

func TestUnsetPreviewVariableIsExplained(t *testing.T) {
	typo := fileSet{"shop/compose.yaml": web("2", "    environment: {API: '${GITSWARM_PREVIEW_URL_APY}'}\n")}
	s := newPreviewSite(t, fileSet{"shop/compose.yaml": web("1", "")}, "shop")
	if _, err := s.apply(typo, control.PreviewOrder{}); err == nil || !strings.Contains(err.Error(), "check the service's name") {
		t.Errorf("got %v, want advice about the service", err)
	}
	s.push(typo)
	s.until("production is told that only previews have the variable", func(v *store.View) bool {
		record, _ := v.Stack("shop")
		return record.Problem != nil && strings.Contains(record.Problem.Text, "only previews have it")
	})
}
