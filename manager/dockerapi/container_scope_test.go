package dockerapi

import (
	"net/http"
	"strings"
	"testing"
)

func TestUngrantedContainerSeesOnlyItsStack(t *testing.T) {
	server := variedShop(t)
	for _, path := range []string{"/services", "/tasks", "/nodes", "/networks", "/secrets", "/configs"} {
		if got := doRequest(server.ForService("blog/web"), http.MethodGet, path, nil).Body.String(); got != "[]\n" {
			t.Errorf("%s for another stack: %s", path, got)
		}
	}
	own := server.ForService("shop/web")
	if got := doRequest(own, http.MethodGet, "/services", nil).Body.String(); !strings.Contains(got, "shop_web") || strings.Contains(got, "A=1") {
		t.Errorf("want its own services without their variables, got %s", got)
	}
	if got := doRequest(own, http.MethodGet, "/services/shop_web/logs?stdout=1", nil); got.Code != http.StatusForbidden {
		t.Errorf("logs: got %d, want 403", got.Code)
	}
}
