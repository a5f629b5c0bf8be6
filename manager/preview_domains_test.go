package manager

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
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
