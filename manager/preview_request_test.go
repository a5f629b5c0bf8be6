package manager

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/manager/pullrequests"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

type fileSet = map[string]string

// A previewSite has a deployed tracked branch, and applies the preview pr-1.
type previewSite struct {
	*site
	runner *pullrequests.Runner
	head   string // of the pull request
}

func newPreviewSite(t *testing.T, tracked fileSet, stacks ...swarm.StackName) *previewSite {
	s := &previewSite{site: newSite(t)}
	s.runner, _ = s.withPreviews()
	for _, tag := range []string{"1", "2", "3"} {
		s.image(tag)
	}
	all := fileSet{"gitswarm.yaml": allowPreviews}
	maps.Copy(all, tracked)
	s.push(all)
	for _, stack := range stacks {
		s.healthy(stack)
	}
	return s
}

// apply force-pushes the pull request as one commit on the tracked branch, unless changes is nil.
func (s *previewSite) apply(changes fileSet, order control.PreviewOrder) (control.PreviewLogin, error) {
	if changes != nil {
		s.head = s.pullRequest("feature", changes)
	}
	order.Name, order.Ref = "pr-1", s.head
	return s.runner.ApplyPreview(s.Context(), order, "ben")
}

// deploy is apply, after which the preview must run the commit with exactly the given stacks.
func (s *previewSite) deploy(changes fileSet, order control.PreviewOrder, stacks ...swarm.StackName) control.PreviewLogin {
	s.Helper()
	login, err := s.apply(changes, order)
	must(s.T, err)
	s.until(fmt.Sprint("the preview runs ", stacks), func(v *store.View) bool {
		all := v.PreviewEnvironments()
		var names []swarm.StackName
		for _, record := range v.Previews() {
			names = append(names, previewenv.OriginalName("pr-1", record.Name))
		}
		return slices.Equal(names, stacks) && all[0].State().Phase == previewenv.Healthy && all[0].State().Serving.Commit() == s.head
	})
	return login
}

func (s *previewSite) service(stack swarm.StackName, name string) swarm.Service {
	s.Helper()
	content, err := s.manager.content(s.Context(), s.record(stack).Accepted.Content)
	must(s.T, err)
	service, found := content.Service(name)
	if !found {
		s.Fatalf("stack %s has no service %s", stack, name)
	}
	return service
}

func (s *previewSite) wantEnv(stack swarm.StackName, service string, want fileSet) {
	s.Helper()
	spec := s.service(stack, service).Task
	_, err := s.manager.renderer.unseal(s.Context(), &spec)
	must(s.T, err)
	if got := spec.Env; !maps.Equal(got, want) {
		s.Errorf("%s/%s has the variables %v, want %v", stack, service, got, want)
	}
}

func routed(host string) string { return "    x-gitswarm: {http: {host: " + host + ", port: 80}}\n" }

func onNetwork(name string) string {
	return "    networks: [" + name + "]\nnetworks: {" + name + ": {external: true}}\n"
}

func named(service, compose string) string { return strings.Replace(compose, "web:", service+":", 1) }

func TestPreviewGainsAndDropsStacksWithItsPullRequest(t *testing.T) {
	s := newPreviewSite(t, fileSet{"shop/compose.yaml": web("1", ""), "blog/compose.yaml": web("1", "")}, "shop", "blog")
	var none control.PreviewOrder
	s.deploy(fileSet{"shop/compose.yaml": web("2", "")}, none, "shop")
	s.deploy(fileSet{"blog/compose.yaml": web("2", ""), "wiki/compose.yaml": web("2", "")}, none, "blog", "wiki")
	preview := s.config.Store.View().PreviewEnvironments()[0]
	if change, _ := s.config.Store.View().Change(preview.Change); change.Revision.Commit() != s.head || len(change.Parts) != 3 {
		t.Errorf("the preview's change is %+v, want one that adds two stacks and removes one", change)
	}
	if _, err := s.apply(fileSet{"README.md": "text"}, none); err == nil || !strings.Contains(err.Error(), "the preview was removed") {
		t.Errorf("commit that changes no stack: got %v", err)
	}
	s.waitForRemoval("pr-1-blog")
	if _, stored := s.config.Store.View().PreviewRecord(preview.Source, preview.Name); stored {
		t.Error("the record has outlived the preview")
	}
}

func TestPreviewKeepsTheImagesAndVariablesOfOtherRequests(t *testing.T) {
	const env = "    environment: {TAG: '${TAG:-none}'}\n"
	s := newPreviewSite(t, fileSet{"shop/compose.yaml": web("1", env), "blog/compose.yaml": web("1", env)}, "shop", "blog")
	image := func(tag string) string { return s.registry + "/web:" + tag }
	check := func(stack swarm.StackName, tag, variable string) {
		t.Helper()
		if got := s.service(stack, "web").Task.Image; got != image(tag) {
			t.Errorf("%s has the image %s, want tag %s", stack, got, tag)
		}
		s.wantEnv(stack, "web", fileSet{"TAG": variable})
	}
	s.deploy(fileSet{"src/a.c": "1"}, control.PreviewOrder{Images: fileSet{"shop/web": image("2")}, Variables: fileSet{"TAG": "a"}}, "shop")
	s.deploy(nil, control.PreviewOrder{}, "shop")
	check("pr-1-shop", "2", "a")
	view := s.config.Store.View()
	if live, err := s.manager.liveBlobs(t.Context(), view); err != nil || !live[view.PreviewEnvironments()[0].Request.Members[0].Variables] {
		t.Errorf("the stored variables would be swept and left out of backups (error: %v)", err)
	}

	blog := control.PreviewOrder{Stacks: []swarm.StackName{"blog"}, Images: fileSet{"web": image("3")}, Variables: fileSet{"TAG": "b"}}
	s.deploy(fileSet{"src/a.c": "2"}, blog, "blog", "shop")
	check("pr-1-shop", "2", "a")
	check("pr-1-blog", "3", "b")

	s.head = s.pullRequest("feature", fileSet{"src/a.c": "3"})
	if _, err := s.runner.ApplyPreview(t.Context(), control.PreviewOrder{Name: "pr-1", Ref: s.head}, ""); err == nil {
		t.Error("an automatic request has deployed a commit without its images")
	}
	s.deploy(nil, control.PreviewOrder{}, "blog")
	check("pr-1-blog", "1", "none")

	if _, err := s.apply(nil, control.PreviewOrder{Name: "pr-1", Images: fileSet{"shop/db": image("2")}}); err == nil {
		t.Error("an image for a missing service was accepted")
	}
}

func TestRenamedStackOfAPreviewKeepsItsVolumeAndNetwork(t *testing.T) {
	const data = "    volumes: [data:/data]\n    networks: [shared]\nnetworks: {shared: {external: true}}\nvolumes: {data: {}}\n"
	s := newPreviewSite(t, fileSet{
		"gitswarm.yaml": allowPreviews + "networks: [{name: shared}]\n", "data/compose.yaml": named("db", web("1", data)),
		"shop/compose.yaml": web("1", onNetwork("shared")),
	}, "data", "shop")
	var none control.PreviewOrder
	changed := fileSet{"data/compose.yaml": named("db", web("2", data))}
	s.deploy(changed, none, "data", "shop")
	check := func(stack swarm.StackName) {
		t.Helper()
		view := s.config.Store.View()
		if volumes := view.VolumesOwnedBy(stack); len(volumes) != 1 || volumes[0].ID != "pr-1-data/data" || !volumes[0].Dropped.IsZero() {
			t.Errorf("%s has the volumes %+v, want the first one", stack, volumes)
		}
		for _, task := range view.Tasks("pr-1-shop") {
			if _, exists := view.Network(task.Addresses[0].Network); task.Status.State.Live() && !exists {
				t.Errorf("task %s is on the missing network %s", task.ID, task.Addresses[0].Network)
			}
		}
	}
	renamed := fileSet{"data/compose.yaml": "", "store/compose.yaml": "x-gitswarm: {was: data}\n" + named("db", web("2", data))}
	s.deploy(renamed, none, "shop", "store")
	check("pr-1-store")
	s.deploy(changed, none, "data", "shop")
	check("pr-1-data")
	s.deploy(renamed, none, "shop", "store")

	_, err := s.runner.EndPreview(t.Context(), "", "pr-1", "ben")
	must(t, err)
	s.waitForRemoval("pr-1-store")
	s.waitForRemoval("pr-1-data")
	if view := s.config.Store.View(); len(view.VolumeNames()) > 0 || len(view.VolumesOwnedBy("data")) != 1 {
		t.Errorf("got the names %v and the volumes %+v, want only production's volume", view.VolumeNames(), view.Volumes())
	}
}

func TestPreviewStartsTheStacksThatItNeeds(t *testing.T) {
	const listing = "networks: [{name: shared}]\nenvironments: {prod: {stacks: [{path: shop, after: [schema]}, " +
		"{path: schema}, {path: data}, {path: blog}, {path: api}, {path: wiki}]}}\n"
	shop := func(tag, url string) string {
		return web(tag, "    environment: {DB: '"+url+"'}\n"+routed("shop.example.org")+onNetwork("shared"))
	}
	s := newPreviewSite(t, fileSet{
		"gitswarm.yaml": allowPreviews + listing, "shop/compose.yaml": shop("1", ""), "schema/compose.yaml": web("1", ""),
		"data/compose.yaml": named("db", web("1", onNetwork("shared"))), "blog/compose.yaml": named("pages", web("1", onNetwork("shared"))),
		"api/compose.yaml": web("1", ""), "wiki/compose.yaml": web("1", ""),
	}, "shop", "data", "blog", "api")
	s.propose(store.Command{PutGrants: &store.PutGrants{Grants: []swarm.Grant{{Stack: "api", Rule: "host-name"}}}})
	s.push(fileSet{"api/compose.yaml": web("2", routed("shop.example.org, path: /api"))})
	s.waitForImage("api", "2")

	var none control.PreviewOrder
	s.deploy(fileSet{"shop/compose.yaml": shop("2", "postgres://app@db:5432/shop")}, none, "api", "data", "schema", "shop")
	if first, second := s.record("pr-1-schema").Rollout, s.record("pr-1-shop").Rollout; second.Began.Before(first.Over) {
		t.Errorf("shop began at %s, before schema was deployed at %s", second.Began, first.Over)
	}
	s.deploy(fileSet{"shop/compose.yaml": shop("2", "")}, none, "api", "blog", "data", "schema", "shop")

	s.push(fileSet{"gitswarm.yaml": strings.Replace(allowPreviews, "most: 2", "secrets: []", 1) + listing,
		"blog/preview.yaml": "services: {pages: {volumes: [/srv:/srv]}}\n"})
	s.synced()
	login := s.deploy(fileSet{"shop/compose.yaml": shop("3", "")}, none, "api", "data", "schema", "shop")
	if len(login.Warnings) == 0 || !strings.Contains(login.Warnings[0], "stack blog, which shop may need, is left out: blog/preview.yaml:1") {
		t.Errorf("got the warnings %q, want one about the refused dependency", login.Warnings)
	}
}

func TestOverrideFileFitsThePullRequest(t *testing.T) {
	worker := func(name, tag string) string { return strings.TrimPrefix(named(name, web(tag, "")), "services:\n") }
	s := newPreviewSite(t, fileSet{"shop/compose.yaml": web("1", ""), "blog/compose.yaml": web("1", "")}, "shop")
	older := s.pullRequest("older", fileSet{"shop/compose.yaml": web("2", "")})
	const override = "services:\n  worker: &test\n    environment: {MAIL: off}\n  web:\n    <<: *test\n    env_file: test/preview.env\n    depends_on: [worker]\n"
	s.push(fileSet{"shop/compose.yaml": web("1", "") + worker("worker", "3"), "shop/preview.yaml": override, "shop/test/preview.env": "PAY=test\n"})
	s.until("the worker is deployed", func(v *store.View) bool { return len(v.EndpointsOf("shop")) == 2 })

	var none control.PreviewOrder
	s.head = older
	login := s.deploy(nil, none, "shop")
	s.wantEnv("pr-1-shop", "web", fileSet{"MAIL": "off", "PAY": "test"})
	if want := "shop/preview.yaml:2: services.worker: the pull request has no service worker"; !strings.Contains(fmt.Sprint(login.Warnings), want) {
		t.Errorf("got the warnings %q, want %q", login.Warnings, want)
	}

	s.deploy(fileSet{"shop/compose.yaml": web("1", "") + worker("jobs", "3")}, none, "shop")
	s.wantEnv("pr-1-shop", "jobs", fileSet{"MAIL": "off"})

	s.deploy(fileSet{
		"shop/compose.yaml": web("1", "") + worker("queue", "2"),
		"shop/preview.yaml": "services: {queue: {environment: {MAIL: log}}, web: {environment: {MAIL: mine, NEW: mine}}}\n",
	}, none, "shop")
	s.wantEnv("pr-1-shop", "queue", fileSet{"MAIL": "log"})
	s.wantEnv("pr-1-shop", "web", fileSet{"MAIL": "off", "PAY": "test", "NEW": "mine"})

	s.deploy(fileSet{
		"shop/compose.yaml": "", "shop/preview.yaml": "", "shop/test/preview.env": "", "store/compose.yaml": "x-gitswarm: {was: shop}\n" + web("1", ""),
	}, none, "store")
	s.wantEnv("pr-1-store", "web", fileSet{"MAIL": "off", "PAY": "test"})
}

func TestPreviewKnowsItsAddressesAndCommit(t *testing.T) {
	front := func(tag string) string {
		return web(tag, routed("'${DOMAIN}'")+"    environment: {SITE: '${DOMAIN}'}\n")
	}
	s := newPreviewSite(t, fileSet{
		"front/compose.yaml": front("1"), "front/.env": "DOMAIN=${GITSWARM_PREVIEW_HOST:-shop.example.org}\n",
		"front/preview.yaml": "services: {web: {environment: {SELF: $GITSWARM_PREVIEW_URL, API: '${GITSWARM_PREVIEW_URL_REST_API:?}', AT: $GITSWARM_PREVIEW_COMMIT}}}\n",
		"api/compose.yaml":   named("rest-api", web("1", routed("api.test"))),
	}, "front", "api")
	s.deploy(fileSet{"front/compose.yaml": front("2")}, control.PreviewOrder{}, "api", "front")
	s.wantEnv("pr-1-front", "web", fileSet{
		"SITE": "pr-1.shop.example.org", "SELF": "https://pr-1.shop.example.org", "API": "https://pr-1.api.test", "AT": s.head,
	})
	if hosts := s.service("pr-1-front", "web").Routes[0].Rule.Hosts(); !slices.Equal(hosts, []string{"pr-1.shop.example.org"}) {
		t.Errorf("the route has the hosts %v", hosts)
	}
}
