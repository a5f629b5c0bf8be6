package guard

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/swarm"
)

// twoNodes is a cluster in which shop/db runs on the first of two nodes, with the volume shop/pg or
// the host directory /srv/a.
type twoNodes struct{}

func (twoNodes) Nodes() []swarm.Node             { return []swarm.Node{{ID: "n1"}, {ID: "n2"}} }
func (twoNodes) Volumes() []swarm.KeptVolume     { return []swarm.KeptVolume{{ID: "shop/pg", Node: "n1"}} }
func (twoNodes) VolumeNames() []swarm.VolumeName { return nil }
func (twoNodes) HostDirectories() hostdir.Claims {
	return hostdir.Claims{{Node: "n1", Path: "/srv/a", Service: "shop/db", Slot: 1, Served: true}}
}

// stack parses "SERVICE:SOURCE[@NODE]". A service named app does not declare its data. "-" is an empty stack, and "" none.
func stack(name swarm.StackName, text string) *swarm.Stack {
	if text == "" {
		return nil
	}
	s := &swarm.Stack{Name: name}
	service, source, found := strings.Cut(text, ":")
	if !found {
		return s
	}
	source, node, pinned := strings.Cut(source, "@")
	mount := swarm.Mount{Kind: swarm.MountBind, Source: source, Target: "/data"}
	if source[0] != '/' {
		mount.Kind, s.Volumes = swarm.MountVolume, []swarm.Volume{{Name: source, External: strings.Contains(source, "/")}}
	}
	task := swarm.TaskSpec{Image: "postgres", Mounts: []swarm.Mount{mount}}
	s.Services = []swarm.Service{{Name: service, Mode: swarm.Replicated, Replicas: 1, Task: task}}
	if pinned {
		s.Services[0].Constraints = []string{"node.id==" + node}
	}
	if service != "app" {
		s.Services[0].Image.Volumes = []string{"/data"}
	}
	return s
}

func TestStatesOfTheGuard(t *testing.T) {
	rollback, retry := Change{Switch: true, Rollback: true}, Change{Switch: true}
	for _, test := range []struct {
		name       string
		shop, blog string // "BEFORE>AFTER"
		how        Change
		want       string
	}{
		{"unchanged", "db:pg>db:pg", "", Change{}, ""},
		{"other volume", "db:pg>db:new", "", Change{}, "shop hidden-data shop/pg"},
		{"empty volume is left", "db:empty>db:new", "", Change{}, ""},
		{"other host directory", "db:/srv/a>db:/srv/b", "", Change{}, "shop hidden-data /srv/a"},
		{"service renamed", "db:pg>sql:pg", "", Change{}, ""},
		{"service removed", "db:pg>-", "", Change{}, "shop hidden-data shop/pg"},
		{"rollback removes a service", "db:pg>-", "", rollback, ""},
		{"retry removes a service", "db:pg>-", "", retry, "shop hidden-data shop/pg"},
		{"rollback replaces a service", "db:pg>sql:old", "", rollback, "shop hidden-data shop/pg"},
		{"volume handed over", "db:pg>-", "->db:shop/pg", Change{}, ""},
		{"unclear successor", "db:pg>sql:new", "->other:shop/pg", Change{}, "shop displaced-data shop/pg"},
		{"moved without its volume", "db:pg>sql:pg", "->db:new", Change{}, "shop displaced-data shop/pg"},
		{"host directory handed over", "db:/srv/a>-", "->db:/srv/a", Change{}, ""},
		{"host directory handed over to another node", "db:/srv/a>-", "->db:/srv/a@n2", Change{}, "blog other-node /srv/a"},
		{"new host directory", "", "->db:/srv/b@n2", Change{}, ""},
		{"host directory returns", "->db:/srv/a", "", rollback, ""},
		{"host directory returns on another node", "->db:/srv/a@n2", "", Change{}, "shop other-node /srv/a"},
		{"same path on another node", "db:/srv/a>db:/srv/a", "->db:/srv/a@n2", Change{}, ""},
		{"second database", "db:pg>db:pg", "->db:shop/pg", Change{}, "blog refused"},
		{"second database on a host directory", "db:/srv/a>db:/srv/a", "->db:/srv/a", Change{}, "blog refused"},
		{"commit shares a volume", "app:pg>app:pg", "->app:shop/pg", Change{}, ""},
		{"rollback shares a volume", "app:pg>app:pg", "->app:shop/pg", rollback, "blog second-writer shop/pg shop/app"},
		{"databases swap stacks", "db:pg>db:blog/pg", "db:pg>db:shop/pg", Change{}, "shop refused, blog refused"},
		{"declared rename", "db:pg>db:pg", ">db:shop/pg", Change{Former: "shop"}, ""},
		{"undeclared rename", "db:pg>", ">db:pg", Change{}, "blog undeclared-rename shop/pg"},
		{"namesake of a volume in use", "db:pg>db:pg", ">db:pg", Change{}, ""},
		{"dropped takeover", "->-", "->-", Change{Dropped: []swarm.VolumeID{"shop/pg"}}, "blog dropped-takeover shop/pg"},
	} {
		var future Future
		cluster := Cluster{State: twoNodes{}, Future: func() Future { return future }}
		cluster.HoldsData = func(id swarm.VolumeID) string { return map[swarm.VolumeID]string{"shop/pg": "n1"}[id] }
		var changes []Change
		add := func(name swarm.StackName, text string) {
			before, after, _ := strings.Cut(text, ">")
			c := test.how
			c.Stack, c.Before, c.Next, c.New = name, stack(name, before), stack(name, after), before == ""
			c.Healthy, c.Running = c.Before, c.Before
			if future.Add(c.Before, c.Next, c.Next); c.Next != nil {
				changes, cluster.Changed = append(changes, c), append(cluster.Changed, name)
			} else if c.Before != nil {
				cluster.Removed = append(cluster.Removed, name)
			}
		}
		add("shop", test.shop)
		add("blog", test.blog)

		var got []string
		for _, c := range changes {
			risks, refusal := cluster.CheckWriters(c)
			if refusal != nil {
				got = append(got, string(c.Stack)+" refused")
				continue
			}
			for _, question := range cluster.CheckData(c) {
				risks = append(risks, question.Risk)
			}
			for _, r := range risks {
				got = append(got, fmt.Sprintf("%s %s %s", r.Stack, r.Code, r.Data))
			}
		}
		if strings.Join(got, ", ") != test.want {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
	}
}

func TestAFailedFirstDeploymentGuardsTheHostDirectoryOfAHealthyService(t *testing.T) {
	cluster := Cluster{State: twoNodes{}, Future: func() Future { return Future{} }}
	for service, want := range map[string]int{"db": 1, "never-healthy": 0} {
		before := stack("shop", service+":/srv/a")
		change := Change{Stack: "shop", Before: before, Running: before, Next: stack("shop", service+":/srv/b")}
		if got := cluster.CheckData(change); len(got) != want {
			t.Errorf("%s: got %v, want %d questions", service, got, want)
		}
	}
}
