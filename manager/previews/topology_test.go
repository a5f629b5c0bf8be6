package previews_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/gitswarm/gitswarm/manager/previews"
	"github.com/gitswarm/gitswarm/swarm"
)

func renderIn(topology previews.Topology, stack swarm.Stack) previews.Result {
	place := func(_, _ string) (string, int) { return "compose.yaml", 1 }
	return previews.Render(previews.Request{Name: "pr-42", Stack: stack, Rules: rules(), Place: place, Topology: topology})
}

// stackOn returns a stack of the preview with one service on each network.
func stackOn(name string, networks ...swarm.Network) swarm.Stack {
	stack := swarm.Stack{Name: swarm.StackName("pr-42-" + name), Networks: networks}
	for i, n := range networks {
		service := swarm.Service{Name: fmt.Sprint("web", i)}
		service.Task.Networks = []swarm.Attachment{{Network: n.Name}}
		stack.Services = append(stack.Services, service)
	}
	return stack
}

// Services share a network in the preview exactly if they do in production, and all stacks can
// start although each waits for its external networks.
func TestPreviewHasProductionsTopology(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var topology previews.Topology
		originals := map[swarm.StackName][]string{}
		for _, name := range []string{"a", "b", "c", "d"} {
			networks, owners := []swarm.Network{{Name: "net", KnownAs: "of-" + name}}, []string{name}
			for _, owner := range []string{"a", "b", "c", "d", "absent", ""} {
				spellings := []string{owner + "/net"}
				if len(owner) == 1 {
					spellings = append(spellings, "/of-"+owner, "/"+strings.ToUpper(owner)+"_net")
				}
				if owner != name && rapid.Bool().Draw(t, "joins") {
					networks = append(networks, swarm.Network{Name: rapid.SampledFrom(spellings).Draw(t, "as"), External: true})
					owners = append(owners, owner)
				}
			}
			stack := stackOn(name, networks...)
			topology.Stacks, originals[stack.Name] = append(topology.Stacks, stack), owners
		}
		var waiting []swarm.Stack
		copyOf, originalOf := map[string]swarm.NetworkID{}, map[swarm.NetworkID]string{}
		for _, stack := range topology.Stacks {
			stack = renderIn(topology, stack).Stack
			waiting = append(waiting, stack)
			for i, original := range originals[stack.Name] {
				id := swarm.NewNetworkID(stack.Name, stack.Services[i].Task.Networks[0].Network)
				if other, seen := originalOf[id]; seen && other != original || !seen && copyOf[original] != "" || !strings.HasPrefix(string(id), "pr-42-") {
					t.Fatalf("%s uses %s for the network of %q; others use %v", stack.Name, id, original, copyOf)
				}
				copyOf[original], originalOf[id] = id, original
			}
		}
		for created := map[swarm.NetworkID]bool{}; len(waiting) > 0; {
			missing := func(n swarm.Network) bool { return n.External && !created[swarm.NetworkID(n.Name)] }
			at := slices.IndexFunc(waiting, func(s swarm.Stack) bool { return !slices.ContainsFunc(s.Networks, missing) })
			if at < 0 {
				t.Fatalf("%d stacks wait for each other", len(waiting))
			}
			for _, n := range waiting[at].Networks {
				created[swarm.NewNetworkID(waiting[at].Name, n.Name)] = true
			}
			waiting = slices.Delete(waiting, at, at+1)
		}
	})
}

func TestSharedNetworkInExistingCluster(t *testing.T) {
	shared := swarm.Network{Name: "/shared", External: true}
	a, b := stackOn("a", shared), stackOn("b", shared)
	for name, c := range map[string]struct {
		topology         previews.Topology
		network, finding string
	}{
		"the owner stays":         {previews.Topology{Networks: []swarm.AllocatedNetwork{{ID: "pr-42-b/shared"}}}, "shared", ""},
		"absent stack":            {previews.Topology{Absent: map[swarm.NetworkID][]string{"shared": {"data"}}}, "pr-42-a/shared", "cannot reach data"},
		"kept stack is not on it": {previews.Topology{Kept: []swarm.StackName{a.Name}}, "shared", "cannot reach a"},
		"name is taken":           {previews.Topology{Networks: []swarm.AllocatedNetwork{{ID: "pr-42-a_shared"}}}, "pr-42-a/shared", "which production uses"},
	} {
		c.topology.Stacks = []swarm.Stack{a, b}
		got := renderIn(c.topology, b)
		findings := slices.Concat(got.Warned, got.Refused)
		if got.Stack.Networks[0].Name != c.network || !strings.Contains(fmt.Sprint(findings), c.finding) || c.finding == "" && len(findings) > 0 {
			t.Errorf("%s: got network %s and findings %v", name, got.Stack.Networks[0].Name, findings)
		}
	}
}

func TestURLsLeadToOtherStacksOfThePreview(t *testing.T) {
	front := load(t, `services: {web: {image: web, x-gitswarm: {http: {host: www.example.org, port: 80}}}}`).Stack
	front.Name = "pr-42-front"
	api := load(t, `services:
  api:
    image: api
    environment: {SITE: "https://ana:pw@www.example.org/x", OTHER: "https://www.example.org.uk"}
    x-gitswarm: {http: {host: example.org, port: 80}}`).Stack
	api.Services[0].Routes[0].Steps = []swarm.RouteStep{
		{Redirect: &swarm.RedirectStep{Pattern: "^http://(.*)", To: "https://$1"}},
		{Redirect: &swarm.RedirectStep{Pattern: "^https://(.*)", To: "https://www.$1"}},
		{Headers: &swarm.HeadersStep{
			Response: map[string]string{"Content-Security-Policy": "connect-src https://www.example.org;"},
			Origins:  &swarm.CrossOrigins{Origins: []string{"https://www.example.org"}, Patterns: []string{`^https://example\.org$`}},
		}},
	}
	if warned := renderIn(previews.Topology{}, api).Warned; len(warned) != 1 || !strings.Contains(warned[0].Text, "outside the preview") {
		t.Errorf("without the other stack: got %v, want a warning about the redirect", warned)
	}
	got := renderIn(previews.Topology{Stacks: []swarm.Stack{front}}, api)
	env := got.Stack.Services[0].Task.Env
	if len(got.Warned) != 0 || !strings.HasPrefix(env["SITE"], "https://ana:pw@pr-") || env["OTHER"] != "https://www.example.org.uk" {
		t.Errorf("got %v and warnings %v, want only SITE to lead to the preview", env, got.Warned)
	}
	steps := got.Stack.Services[0].Routes[0].Steps
	if steps[1].Auth == nil || len(steps[1].Auth.CORSHosts) != 2 || len(*steps[2].Redirect.Hosts) != 2 {
		t.Fatalf("got %+v, want the login after the HTTPS redirect, and both hosts", steps)
	}
	const want = "[https://pr-42.www.example.org https://pr-42.example.org] map[Content-Security-Policy:connect-src https://pr-42.www.example.org;]"
	if got := fmt.Sprint(steps[3].Headers.Origins.Origins, steps[3].Headers.Response); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
