package manager

import (
	"fmt"
	"log/slog"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/pullrequests"
	"github.com/gitswarm/gitswarm/manager/secrets"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// withPreviews enables pull request previews on the site.
func (s *site) withPreviews() (*pullrequests.Runner, *secrets.Keyholder) {
	s.Helper()
	keyholder := s.withSecrets()
	previews := pullrequests.New(pullrequests.Config{Store: s.config.Store, Blobs: s.config.Blobs, Git: s.config.Syncer, Secrets: keyholder, Log: slog.New(slog.DiscardHandler)})
	s.config.Previews = previews
	s.lead()
	previews.Stacks = s.manager
	s.set("n1", "", func(n *swarm.Node) { n.Description.Level = swarm.Level })
	return previews, keyholder
}

// pullRequest commits files on a separate branch and returns the commit ID.
func (s *site) pullRequest(branch string, files map[string]string) string {
	s.Helper()
	s.git(s.repo, "checkout", "-q", "-B", branch)
	s.push(files)
	commit, err := exec.Command("git", "-C", s.repo, "rev-parse", "HEAD").Output()
	must(s.T, err)
	s.git(s.repo, "checkout", "-q", "main")
	return strings.TrimSpace(string(commit))
}

const (
	allowPreviews = "previews: {host: \"{name}.{host}\", most: 2, ttl: 2d, overrides: [preview.yaml]}\n"
	withData      = "    volumes: [\"data:/data\"]\n    x-gitswarm: {http: {host: shop.example.org, port: 80}}\nvolumes: {data: {}}\n"
)

func TestPreviewLifecycle(t *testing.T) {
	s := newSite(t)
	previews, _ := s.withPreviews()
	for _, tag := range []string{"1", "2", "3", "built"} {
		s.image(tag)
	}
	s.push(map[string]string{
		"gitswarm.yaml": allowPreviews, "shop/compose.yaml": web("1", withData), "blog/compose.yaml": web("1", ""),
		"shop/preview.yaml": "services: {web: {environment: {PREVIEW: \"${GITSWARM_PREVIEW}-${COLOUR}\"}}}\n",
	})
	production := s.healthy("shop")
	commit := s.pullRequest("feature", map[string]string{
		"gitswarm.yaml": "previews: {host: \"{name}.shop.example.org\", open: true}\n", "shop/compose.yaml": web("2", withData),
		"shop/preview.yaml": "services: {web: {environment: {PREVIEW: mine}}}\n",
	})

	order := control.PreviewOrder{Name: "pr-42", Ref: commit, Variables: map[string]string{"COLOUR": "blue"}}
	login, err := previews.ApplyPreview(t.Context(), order, "ben")
	must(t, err)
	if len(login.Stacks) != 1 || login.Stacks[0] != "pr-42-shop" || login.User == "" || len(login.Password) < 20 {
		t.Errorf("ApplyPreview = %+v, want only pr-42-shop, protected by a password", login)
	}
	record := s.waitForImage("pr-42-shop", "2")
	stack, err := s.manager.content(t.Context(), record.Accepted.Content)
	must(t, err)
	if urls := stack.URLs(); len(urls) != 1 || urls[0] != "https://pr-42.shop.example.org" {
		t.Errorf("preview URLs = %q", urls)
	}
	spec := s.spec(record)
	if strings.Contains(spec.Env["PREVIEW"], "blue") {
		t.Error("viewers can read the value of --var")
	}
	_, err = s.manager.renderer.unseal(t.Context(), &spec)
	must(t, err)
	if value := spec.Env["PREVIEW"]; value != "pr-42-blue" {
		t.Errorf("PREVIEW = %q, want the override from the tracked branch applied last", value)
	}

	s.push(map[string]string{"blog/compose.yaml": web("3", ""), "pr-42-shop/compose.yaml": web("3", "")})
	s.waitForImage("blog", "3")
	if now := s.record("pr-42-shop"); now.Version != record.Version || now.Removing || s.record("shop").Version != production.Version {
		t.Errorf("a commit changed the preview, or the preview changed production: %+v", now)
	}

	order.Ref, order.Images = "feature", map[string]string{"web": s.registry + "/web:built"}
	updated, err := previews.ApplyPreview(t.Context(), order, "ben")
	must(t, err)
	if s.waitForImage("pr-42-shop", "built"); updated.Password != login.Password {
		t.Error("updating the preview changed its password")
	}
	if _, err := previews.ExtendPreview(t.Context(), "", "pr-42", 72*time.Hour, "ben"); err == nil || !strings.Contains(err.Error(), "the maximum preview TTL is") {
		t.Errorf("extending beyond the configured TTL: got %v, want an error", err)
	}
	until, err := previews.ExtendPreview(t.Context(), "", "pr-42", time.Hour, "ben")
	if now := s.record("pr-42-shop"); err != nil || !now.Preview.Until.Equal(until) || now.Accepted.Content == "" {
		t.Errorf("preview expires at %s, want %s (error: %v)", now.Preview.Until, until, err)
	}

	s.push(map[string]string{"pr-42-shop/compose.yaml": ""}) // otherwise this stack would take the name once the preview releases it
	s.synced()
	_, err = previews.EndPreview(t.Context(), "", "pr-42", "ben")
	must(t, err)
	s.waitForRemoval("pr-42-shop")
	order.TTL = time.Second
	_, err = previews.ApplyPreview(t.Context(), order, "ben")
	must(t, err)
	s.waitForRemoval("pr-42-shop")
	if now := s.record("shop"); now.Version != production.Version {
		t.Errorf("production changed: %+v", now)
	}
}

// waitForRemoval waits until a preview's stack, volumes and networks are gone.
func (s *site) waitForRemoval(name swarm.StackName) {
	s.Helper()
	s.until(string(name)+" is removed completely", func(v *store.View) bool {
		for _, volume := range v.Volumes() {
			if swarm.ServiceID(volume.ID).Stack() == name && volume.Dropped.IsZero() {
				return false
			}
		}
		for _, network := range v.Networks() {
			if strings.HasPrefix(string(network.ID), string(name)+"/") {
				return false
			}
		}
		_, found := v.Stack(name)
		return !found
	})
}

func TestRejectedPreviewChangesNothing(t *testing.T) {
	s := newSite(t)
	previews, keyholder := s.withPreviews()
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("1", "")})
	s.healthy("shop")
	apply := func(name string, files map[string]string) error {
		_, err := previews.ApplyPreview(t.Context(), control.PreviewOrder{Name: name, Ref: s.pullRequest(name, files), Stacks: []swarm.StackName{"shop"}}, "ben")
		return err
	}
	if err := apply("pr-1", map[string]string{"gitswarm.yaml": allowPreviews}); err == nil || !strings.Contains(err.Error(), "previews: {host:") {
		t.Errorf("source without a previews section: got %v, want an error", err)
	}
	s.push(map[string]string{"gitswarm.yaml": allowPreviews})
	s.synced()

	secret := map[string]string{"shop/compose.yaml": web("1", "    env_file: app.env\n"), "shop/app.env": s.encrypted("encrypted/app.env")}
	if err := apply("pr-2", secret); err == nil || !strings.Contains(err.Error(), "a separate file with test values") {
		t.Errorf("file encrypted for the cluster key: got %v, want an error", err)
	}
	err := apply("pr-3", map[string]string{"shop/compose.yaml": web("1", "    privileged: true\n    volumes: [/srv:/srv]\n")})
	if err == nil || !strings.Contains(err.Error(), "shop/compose.yaml:5: ") || !strings.Contains(err.Error(), "privileged") || !strings.Contains(err.Error(), "cannot mount node directories") {
		t.Errorf("privileged preview with a bind mount: got %v", err)
	}
	if stacks := s.config.Store.View().Stacks(); len(stacks) != 1 {
		t.Errorf("got %d stacks, want 1", len(stacks))
	}

	fields := strings.Fields(s.encrypted("key.txt"))
	s.propose(store.Command{PutAgeKey: &store.AgeKey{Recipient: "age1previews", Secret: fields[len(fields)-1], Environment: pullrequests.Environment}})
	must(t, apply("pr-2", secret))
	must(t, apply("pr-3", map[string]string{"shop/compose.yaml": web("1", "    hostname: three\n")}))
	if err := apply("pr-4", map[string]string{"shop/compose.yaml": web("1", "    hostname: four\n")}); err == nil || !strings.Contains(err.Error(), "gitswarm preview rm pr-2") {
		t.Errorf("third preview with a limit of 2: got %v", err)
	}
	if keys, err := keyholder.Recipients(t.Context(), pullrequests.Environment); err != nil || len(keys) != 1 {
		t.Errorf("preview keys = %+v, %v; want one", keys, err)
	}
}

// Production tasks preempt previews when they need the capacity. Previews never preempt production.
func TestProductionPreemptsPreviews(t *testing.T) {
	s := newSite(t)
	previews, _ := s.withPreviews()
	s.image("1")
	reserved := func(replicas int) string {
		return strings.ReplaceAll(web("1", ""), "deploy: {", fmt.Sprintf("deploy: {replicas: %d, resources: {reservations: {memory: 3g}}, ", replicas))
	}
	s.push(map[string]string{"gitswarm.yaml": allowPreviews, "shop/compose.yaml": reserved(1)})
	s.healthy("shop")
	for _, name := range []string{"pr-1", "pr-2"} { // production reserves 3 of the node's 8 GiB
		_, err := previews.ApplyPreview(t.Context(), control.PreviewOrder{Name: name, Ref: "main"}, "ben")
		must(t, err)
	}
	s.waitForImage("pr-1-shop", "1")
	s.until("the second preview waits", func(v *store.View) bool {
		record, _ := v.Stack("pr-2-shop")
		return record.Rollout.Phase == swarm.PhaseWaiting && strings.Contains(record.Rollout.Why, "not enough memory")
	})

	s.push(map[string]string{"shop/compose.yaml": reserved(2)})
	s.until("production has both replicas, and the preview waits", func(v *store.View) bool {
		replicas := 0
		for _, task := range v.Tasks("shop") {
			if task.Status.State == swarm.TaskHealthy && task.Desired == swarm.DesiredRun {
				replicas++
			}
		}
		tasks := v.Tasks("pr-1-shop")
		return replicas == 2 && len(tasks) > 1 && slices.ContainsFunc(tasks, func(t swarm.Task) bool {
			return t.Node == "" && strings.Contains(t.Status.Message, "not enough memory")
		})
	})
	s.push(map[string]string{"shop/compose.yaml": reserved(1)})
	s.until("a preview gets the capacity back", func(v *store.View) bool {
		return slices.ContainsFunc(slices.Concat(v.Tasks("pr-1-shop"), v.Tasks("pr-2-shop")), func(t swarm.Task) bool { return t.Status.State == swarm.TaskHealthy })
	})
}

// Stacks that differ only because the branch is behind main are not included.
func TestPreviewIncludesOnlyChangedStacks(t *testing.T) {
	s := newSite(t)
	previews, _ := s.withPreviews()
	s.image("1")
	s.push(map[string]string{"gitswarm.yaml": allowPreviews, "shop/compose.yaml": web("1", ""), "blog/compose.yaml": web("1", "")})
	s.healthy("shop")
	commit := s.pullRequest("feature", map[string]string{"shop/compose.yaml": web("1", "    hostname: new\n")})
	s.push(map[string]string{"blog/compose.yaml": web("1", "    hostname: newer\n")})
	s.synced()
	login, err := previews.ApplyPreview(t.Context(), control.PreviewOrder{Name: "pr-1", Ref: commit}, "ben")
	must(t, err)
	if !slices.Equal(login.Stacks, []swarm.StackName{"pr-1-shop"}) {
		t.Errorf("preview stacks = %v, want [pr-1-shop]", login.Stacks)
	}
}

func TestPreviewVariablesFollowARenamedStack(t *testing.T) {
	s := newSite(t)
	previews, _ := s.withPreviews()
	s.image("1")
	const env = "    environment: {PASSWORD: '${PASSWORD:-none}'}\n"
	s.push(map[string]string{"gitswarm.yaml": "previews: {host: '{name}.example.org'}\n", "shop/compose.yaml": web("1", env)})
	s.healthy("shop")
	s.changeVariables(control.VariablesRequest{Preview: true, Set: map[string]string{"PASSWORD": "for previews"}})
	want := s.config.Store.View().Variables("", "shop", true)
	check := func(name, commit string) {
		t.Helper()
		login, err := previews.ApplyPreview(t.Context(), control.PreviewOrder{Name: name, Ref: commit}, "ben")
		must(t, err)
		if got := s.record(login.Stacks[0]).Accepted.Variables; got != want {
			t.Errorf("%s has the variables %q, want %q", login.Stacks[0], got, want)
		}
	}
	older := s.pullRequest("older", map[string]string{"shop/compose.yaml": web("1", env+"    hostname: a\n")})
	rename := map[string]string{"shop/compose.yaml": "", "store/compose.yaml": "x-gitswarm: {was: shop}\n" + web("1", env)}
	check("pr-2", s.pullRequest("rename", rename))
	s.push(rename)
	s.healthy("store")
	check("pr-1", older)
}
