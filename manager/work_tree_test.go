package manager

import (
	"slices"
	"testing"

	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/develop"
	"github.com/gitswarm/gitswarm/internal/develop/hostmounts"
	"github.com/gitswarm/gitswarm/swarm"
)

func mountingWorkTree(source string) *swarm.Stack {
	mounts := []swarm.Mount{{Kind: swarm.MountBind, Source: source, Target: "/mnt", WorkTree: true}}
	return &swarm.Stack{Services: []swarm.Service{{Name: "web", Task: swarm.TaskSpec{Mounts: mounts}}}}
}

func TestOnlyPathsOfTheProjectAreExemptFromGrants(t *testing.T) {
	for _, test := range []struct {
		top, source string
		want        bool
	}{
		{"/root/shop", "/root/shop/src", true},
		{"/home/ana/shop", "/home/ana/.cache", true},
		{"/root/shop", "/root/.ssh", false},
		{"/root/shop", "/root/shop-keys", false},
		{"/home/ana/shop", "/etc", false},
		{"/etc", "/etc/shadow", false},
	} {
		stack := mountingWorkTree(test.source)
		if (&workTree{top: test.top}).confine(stack); stack.Services[0].Task.Mounts[0].WorkTree != test.want {
			t.Errorf("%s in project %s: want exempt: %t", test.source, test.top, test.want)
		}
	}
}

func TestRunningStackDecidesWhichDirectoriesStayVolumes(t *testing.T) {
	tree := &workTree{LocalTree: control.LocalTree{Root: "/shop", DataDirs: []string{"/shop/bound", "/shop/down"}}, volumes: []string{"bound", "declared", "down"}}
	running := mountingWorkTree("/shop/bound")
	running.Volumes = []swarm.Volume{{Name: "declared"}, {Name: "data", Folder: "data"}}
	var project compose.Project
	tree.adapt(&project, &candidate{before: running})
	got := project.WorkTree
	if !slices.Equal(got.DataDirs, []string{"/shop/bound", "/shop/down", "/shop/data"}) || !slices.Equal(got.Volumes, []string{"down", "data"}) {
		t.Errorf("got directories %q and volumes %q", got.DataDirs, got.Volumes)
	}
	if got := tree.hiddenVolumes("shop", []develop.BindMount{{Source: "/shop/bound", Volume: "bound"}, {Source: "/shop/src", Volume: "src"}}); len(got) != 1 {
		t.Errorf("got warnings %q, want one for shop/bound", got)
	}
}

func TestShellVariablesAreSecretUnlessTheyNamePaths(t *testing.T) {
	tree := &workTree{LocalTree: control.LocalTree{Shell: map[string]string{"PWD": "/home/ana/shop", "TOKEN": "abc"}}}
	var project compose.Project
	tree.adapt(&project, &candidate{})
	if len(project.Stored) != 1 || project.Stored["TOKEN"].Value != "abc" || project.Variables["PWD"] == "" {
		t.Errorf("got %v as secret and %v as plain", project.Stored, project.Variables)
	}
}

func TestRollbackToTheWorkTreeNeedsApprovalUnlessItKeepsTheVolume(t *testing.T) {
	s := newSite(t)
	s.config.DataDir = t.TempDir()
	s.lead()
	s.image("1")
	s.push(database("data"))
	record := s.healthy("shop")
	local := mountingWorkTree("/shop/data")
	local.Name, local.Services[0].Name, local.Services[0].Task.Mounts[0].Target = "shop", "db", "/data"

	seed := hostmounts.Seed{Volume: "data", Subpath: ".", Source: "/shop/data"}
	for name, test := range map[string]struct {
		seeds []hostmounts.Seed
		asks  bool
	}{
		"copied":                           {[]hostmounts.Seed{seed}, false},
		"never copied":                     {nil, true},
		"copy of another directory":        {[]hostmounts.Seed{{Volume: "data", Subpath: ".", Source: "/shop/other"}}, true},
		"first copied into another volume": {[]hostmounts.Seed{{Volume: "first", Subpath: ".", Source: "/shop/data"}, seed}, true},
	} {
		mounts := hostmounts.Of(nil, local)
		mounts.Seeds = test.seeds
		must(t, mounts.Write(hostmounts.Path(s.config.DataDir, "shop")))
		c, err := s.manager.storedCandidate(t.Context(), "shop", record, swarm.Rendered{})
		must(t, err)
		c.stack, c.changes = local, true
		must(t, s.manager.guardData(t.Context(), &proposal{view: s.config.Store.View(), candidates: []*candidate{c}, consent: consent{by: bySwitch}}))
		if c.asks() != test.asks {
			t.Errorf("%s: needs approval: %t, want %t", name, c.asks(), test.asks)
		}
	}
}
