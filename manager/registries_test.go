package manager

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
)

func TestStackUsesRegistryMirror(t *testing.T) {
	s := newSite(t)
	s.image("1")
	set := func(mirror string) error {
		return s.manager.SetRegistry(s.Context(), control.RegistryChange{Host: "images.example", Mirror: &mirror}, "ana")
	}
	if err := set("127.0.0.1:1"); err == nil || !strings.Contains(err.Error(), "127.0.0.1:1") {
		t.Errorf("unreachable mirror: got %v, want an error with its address", err)
	}
	must(t, set("http://"+s.registry+"/"))
	s.push(map[string]string{"shop/compose.yaml": strings.ReplaceAll(web("1", ""), "REGISTRY", "images.example")})
	s.healthy("shop")

	must(t, set(""))
	if registry, _ := s.config.Store.View().Registry("images.example"); registry.Mirror != "" {
		t.Errorf("mirror was not removed: %+v", registry)
	}
}
