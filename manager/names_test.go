package manager

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	ownsProxy = "    networks: [edge]\nnetworks: {edge: {name: proxy}}\n"
	ownsMedia = "    volumes: [\"films:/films\"]\nvolumes: {films: {name: media}}\n"
	usesMedia = "    volumes: [\"media:/films\"]\nvolumes: {media: {external: true}}\n"
)

// mounts returns the mount sources in a stack's accepted content.
func (s *site) mounts(name swarm.StackName) (sources []string) {
	s.Helper()
	stack, err := s.manager.content(s.Context(), s.record(name).Accepted.Content)
	must(s.T, err)
	for _, mount := range stack.Services[0].Task.Mounts {
		sources = append(sources, mount.Source)
	}
	return sources
}

func TestStacksShareNamedNetwork(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"app/compose.yaml": web("1", on("proxy", ""))})
	s.waits("app", "join network proxy: network not found")
	s.push(map[string]string{"traefik/compose.yaml": web("absent", ownsProxy)})
	s.until("traefik waits for its image", func(*store.View) bool { return s.record("traefik").Problem != nil })
	s.push(map[string]string{"traefik/compose.yaml": web("1", ownsProxy)})
	s.healthy("traefik")
	s.healthy("app")
	s.push(map[string]string{"late/compose.yaml": web("1", on("proxy", ""))})
	s.healthy("late")
	for _, name := range []swarm.StackName{"traefik", "app", "late"} {
		if on := s.addresses(name); len(on) != 1 || len(on["traefik/edge"]) == 0 {
			t.Errorf("%s is attached to %v, want only traefik/edge", name, on)
		}
	}
	s.refuses(s.manager.CreateNetwork(t.Context(), swarm.Network{Name: "proxy"}, "ana"), "the name already refers to network traefik/edge")

	s.push(map[string]string{"traefik/compose.yaml": web("1", "    networks: [edge]\nnetworks: {edge: {}}\n")})
	s.until("removing the name is blocked while other stacks use it", func(*store.View) bool {
		p := s.record("traefik").Problem
		return p != nil && p.Text == "cannot remove the name proxy of network traefik/edge while app/web, late/web use it; remove those references first"
	})
	s.push(map[string]string{"traefik/compose.yaml": ""})
	s.until("removing the stack is blocked too", func(*store.View) bool {
		p := s.record("traefik").Problem
		return p != nil && strings.HasPrefix(p.Text, "cannot remove network traefik/edge while app/web, late/web use it")
	})
}

func TestStacksShareNamedVolume(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"app/compose.yaml": web("1", usesMedia), "films/compose.yaml": web("1", ownsMedia)})
	s.healthy("films")
	s.healthy("app")
	s.push(map[string]string{"late/compose.yaml": web("1", usesMedia)})
	s.healthy("late")
	for _, name := range []swarm.StackName{"app", "late"} {
		if got := fmt.Sprint(s.mounts(name)); got != "[films/films]" {
			t.Errorf("%s mounts %s, want [films/films]", name, got)
		}
	}
	if volumes := s.config.Store.View().Volumes(); len(volumes) != 1 {
		t.Errorf("volumes = %+v, want one", volumes)
	}
	s.push(map[string]string{"films/compose.yaml": ""})
	s.until("removing the owner is blocked while other stacks use its volume", func(*store.View) bool {
		p := s.record("films").Problem
		return p != nil && p.Text == "cannot remove volume films/films while app/web, late/web use it; remove those references first"
	})
}

func TestNewNameDoesNotRebindExistingUsers(t *testing.T) {
	s := newSite(t)
	s.image("1")
	must(t, s.manager.CreateNetwork(t.Context(), swarm.Network{Name: "proxy"}, "ana"))
	s.push(map[string]string{"app/compose.yaml": web("1", on("proxy", "")), "player/compose.yaml": web("1", strings.Replace(usesMedia, "external: true", "", 1))})
	s.healthy("app")
	before := s.healthy("player")
	s.push(map[string]string{"traefik/compose.yaml": web("1", ownsProxy), "films/compose.yaml": web("1", ownsMedia)})
	s.healthy("traefik")
	s.healthy("films")
	s.push(map[string]string{"player/compose.yaml": web("1", "    hostname: other\n"+usesMedia)})
	s.until("player has its new content", func(*store.View) bool { return s.record("player").Healthy.Content != before.Healthy.Content })
	if got := fmt.Sprint(s.mounts("player")); got != "[media]" {
		t.Errorf("player mounts %s, want [media]", got)
	}
	if on := s.addresses("app"); len(on["proxy"]) == 0 {
		t.Errorf("app is attached to %v, want proxy", on)
	}
	for name, want := range map[swarm.StackName]string{
		"traefik": "the cluster also has a network named proxy, which other stacks will use",
		"player":  "for other stacks that name resolves to films/films; to use that volume, set name: films/films",
	} {
		if got := fmt.Sprint(s.record(name).Warnings); !strings.Contains(got, want) {
			t.Errorf("%s: unexpected warnings %s", name, got)
		}
	}
}

func TestDuplicateNetworkNameIsRejected(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"traefik/compose.yaml": web("1", ownsProxy), "caddy/compose.yaml": web("1", ownsProxy)})
	const want = "stacks caddy and traefik both define a network named proxy"
	s.healthy("caddy")
	s.until("traefik is rejected", func(*store.View) bool {
		p := s.record("traefik").Problem
		return p != nil && strings.Contains(p.Text, want)
	})
	plan, err := s.manager.Plan(t.Context(), control.PlanRequest{})
	must(t, err)
	if problem := plan.Stacks[1].Problem; problem == nil || len(problem.Refuse) != 1 || problem.Refuse[0].Line == 0 || problem.Refuse[0].File != "traefik/compose.yaml" {
		t.Errorf("plan problem = %+v, want one finding with a line in traefik/compose.yaml", problem)
	}
}

// The stacks were rendered by an earlier build that did not record shared names.
func TestUpgradeAddsNamesWithoutCommit(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"traefik/compose.yaml": web("1", ownsProxy), "films/compose.yaml": web("1", ownsMedia)})
	s.healthy("traefik")
	s.healthy("films")
	nameless := func(stack *swarm.Stack) { *stack = withoutNames(*stack) }
	before := s.readByAnotherBuild("traefik", nameless)
	s.readByAnotherBuild("films", nameless)
	s.until("the network has no name", func(v *store.View) bool { network, _ := v.Network("traefik/edge"); return network.KnownAs == "" })
	task := s.config.Store.View().Tasks("traefik")[0].ID

	s.config.Build = "next"
	s.lead()
	s.until("the network has its name", func(v *store.View) bool { network, _ := v.Network("traefik/edge"); return network.KnownAs == "proxy" })
	after := s.healthy("traefik")
	if tasks := s.config.Store.View().Tasks("traefik"); len(tasks) != 1 || tasks[0].ID != task || after.Head.Revision != before.Head.Revision || after.Reread != nil {
		t.Errorf("the upgrade changed %+v to %+v, with tasks %+v", before, after, tasks)
	}
	s.push(map[string]string{"app/compose.yaml": web("1", on("proxy", "")), "player/compose.yaml": web("1", usesMedia)})
	s.healthy("app")
	s.healthy("player")
	if got := fmt.Sprint(s.mounts("player")); got != "[films/films]" {
		t.Errorf("player mounts %s, want [films/films]", got)
	}
}
