package dispatcher

import (
	"slices"
	"testing"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestHostnameAndAliasTemplatesAreExpanded(t *testing.T) {
	tasks := oneStack{{
		ID: "shop/web.2.a", Service: "shop/web", Slot: 2, Node: "n1", Spec: "sha256:1", Desired: swarm.DesiredRun,
		Status: swarm.TaskStatus{State: swarm.TaskHealthy},
	}}
	networks := []swarm.Attachment{{Network: "default", Aliases: []string{"web-{{.Task.Slot}}"}}}
	spec := swarm.TaskSpec{Templates: true, Hostname: "web-{{.Task.Slot}}", Networks: networks}
	for template, want := range map[*swarm.TaskSpec]string{&spec: "web-2", nil: "web-{{.Task.Slot}}"} {
		facts := func(swarm.Digest) Facts {
			return Facts{Checked: true, Template: template, Hostname: spec.Hostname, Networks: networks}
		}
		parts := newStackParts(tasks, "shop", facts)
		if service := parts.services[0]; service.Backends[0].Hostname != want || service.Aliases[0].Name != want {
			t.Errorf("hostname = %q, alias = %q; want %q", service.Backends[0].Hostname, service.Aliases[0].Name, want)
		}
		if expanded := parts.tasks["n1"][0].Spec != "sha256:1"; expanded != (template != nil) {
			t.Errorf("unexpected assigned spec %s", parts.tasks["n1"][0].Spec)
		}
	}
}

func TestServiceNamesAreAliasedOnEveryNetwork(t *testing.T) {
	s := newService(swarm.Endpoint{Service: "shop/web", Names: []string{"shop-web"}, VIPs: []swarm.Address{{Network: "front"}}})
	s.add(swarm.Task{Addresses: []swarm.Address{{Network: "back"}, {Network: "front"}}}, Facts{}, true, networkView{oneStack{}})
	s.sort()
	if want := []swarm.Alias{{Network: "back", Name: "shop-web"}, {Network: "front", Name: "shop-web"}}; !slices.Equal(s.Aliases, want) {
		t.Errorf("aliases = %v, want %v", s.Aliases, want)
	}
}

func TestNodesGetAnAliasOnlyWhileItIsNotWithheld(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		m.shop(m.task(web1, "n1"))
		node, alias := m.join("n1", wire.Held{}), swarm.Alias{Network: "shop/default", Name: "www"}
		for _, withheld := range [][]swarm.Alias{nil, {alias}, nil} {
			endpoint, _ := m.store.View().Endpoint("shop/web")
			endpoint.Withheld = withheld
			m.decide(store.Decide{Endpoints: []swarm.Endpoint{endpoint}})
			within(t, "the node's aliases follow the endpoint", func() bool {
				services := node.now().Assignment.Services
				return len(services) == 1 && slices.Contains(services[0].Aliases, alias) == (withheld == nil)
			})
		}
	})
}

func TestNodeFetchesOnlyItsExpandedSpec(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		m.spec = m.put(swarm.TaskSpec{Image: "hello:1", Templates: true, Env: map[string]string{"NODE": "{{.Node.ID}}"}})
		m.shop(m.task(web1, "n1"), m.task(web2, "n2"))
		one, two := m.join("n1", wire.Held{}), m.join("n2", wire.Held{})

		var digest swarm.Digest
		within(t, "the node receives its task", func() bool {
			tasks := one.now().Assignment.Tasks
			if len(tasks) == 1 {
				digest = tasks[0].Spec
			}
			return len(tasks) == 1
		})
		data, err := one.client.Blob(t.Context(), one.welcome.Session, digest)
		if err != nil {
			t.Fatal(err)
		}
		var spec swarm.TaskSpec
		if err := codec.Decode(data, &spec); err != nil || spec.Env["NODE"] != "n1" || spec.Templates || codec.DigestBytes(data) != digest {
			t.Errorf("got spec %+v, err = %v", spec, err)
		}
		if _, err := two.client.Blob(t.Context(), two.welcome.Session, digest); err == nil {
			t.Error("another node could fetch the spec")
		}
	})
}

func TestASpecThatArrivesLateCompletesTheAssignment(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		spec := swarm.TaskSpec{Templates: true, Hostname: "web-{{.Task.Slot}}"}
		m.spec = codec.DigestBytes(mustEncode(spec))
		m.shop(m.task(web1, "n1"))
		node := m.join("n1", wire.Held{})
		within(t, "the node receives its task", func() bool { return len(node.now().Assignment.Tasks) == 1 })
		if stored := m.put(spec); stored != m.spec {
			t.Fatalf("the spec is stored as %s, want %s", stored, m.spec)
		}
		within(t, "its spec is expanded", func() bool { return node.now().Assignment.Tasks[0].Spec != m.spec })
	})
}
