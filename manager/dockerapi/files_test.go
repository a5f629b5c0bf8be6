package dockerapi

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// given are what `gitswarm secret set` and `config set` made. The shop uses the config.
func given() []store.ExternalSecret {
	at := time.Date(2026, 11, 1, 0, 0, 0, 0, time.UTC)
	return []store.ExternalSecret{
		{Kind: swarm.FileConfig, Name: "site", Content: "sha256:sealed", Changed: at}, {Kind: swarm.FileSecret, Name: "unused", Content: "sha256:sealed", Changed: at},
	}
}

// withBlog adds a stack with the shop's content, and so with its external config.
func withBlog(view fakeView) fakeView {
	blog := view.stacks[0]
	blog.Name = "blog"
	view.stacks = append([]swarm.StackRecord{blog}, view.stacks...)
	return view
}

func TestWhatAnOperatorSetIsListedOnceWhoeverUsesIt(t *testing.T) {
	server, _ := operated(t)
	view := withBlog(server.Manager().View().(fakeView))
	view.given = given()
	server.Manager().View = func() View { return view }

	for path, want := range map[string][]string{
		"/secrets": {"blog_key", "shop_key", "unused"}, "/configs": {"site"}, "/services": {"blog_agent", "blog_web", "shop_agent", "shop_web"},
	} {
		var list []struct{ Spec struct{ Name string } }
		text := ask(server, http.MethodGet, path, nil).Body.Bytes()
		if err := json.Unmarshal(text, &list); err != nil {
			t.Fatal(err)
		}
		var names []string
		for _, each := range list {
			names = append(names, each.Spec.Name)
		}
		if !slices.Equal(names, want) || strings.Contains(string(text), "sealed") {
			t.Errorf("%s has %q, not %q: %s", path, names, want, text)
		}
	}
	if got, want := server.Manager().Count(t.Context()), (Counts{Services: 4, Secrets: 3, Configs: 1}); got != want {
		t.Errorf("it counts %+v, not %+v", got, want)
	}
	for _, path := range []string{"/secrets/unused", "/configs/site"} {
		if got := ask(server, http.MethodGet, path, nil).Body.String(); !strings.Contains(got, `"UpdatedAt":"2026-11-01T00:00:00Z"`) {
			t.Errorf("%s lacks when it was set: %s", path, got)
		}
	}
}

func TestAnExternalConfigNeitherComesNorGoesWithASecondStackThatUsesIt(t *testing.T) {
	manager := shopManager(t)()
	shop := manager.View().(fakeView)
	set := shop
	set.given = given()
	lines := streamed(t, manager.Blobs.(contentOf), `/events?filters={"type":["secret","config"]}`, shop, withBlog(shop), shop, set)
	if got, want := told(t, lines), []string{"secret create blog_key", "secret remove blog_key", "secret create unused"}; !slices.Equal(got, want) {
		t.Errorf("it tells %q, not %q", got, want)
	}
}
