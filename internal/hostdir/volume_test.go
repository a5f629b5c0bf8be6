package hostdir

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestVolumeIDSpellsOutItsPath(t *testing.T) {
	if got := VolumeID("shop", "/srv/db/"); got != "shop/@srv@db" {
		t.Errorf("got %s, want shop/@srv@db", got)
	}
	for _, dir := range []string{"/srv/db", "/home/a@b/my files", "/srv/%2F", "/srv/%40"} {
		id := VolumeID("shop", dir)
		if got, is := PathOf(id); !is || got != dir || strings.Count(string(id), "/") != 1 || strings.Contains(string(id), " ") {
			t.Errorf("%s has the ID %s, which stands for %q", dir, id, got)
		}
	}
	for _, id := range []swarm.VolumeID{"shop/data", "shop/@srv@..@etc", "shop/@srv/db", "shop/@srv@", "shop/@%2Fetc", "@srv"} {
		if dir, is := PathOf(id); is {
			t.Errorf("%s stands for %s", id, dir)
		}
	}
}

func unrenamed(name swarm.VolumeID) swarm.VolumeID { return name }

func binding(name, image string, paths ...string) swarm.Service {
	s := swarm.Service{Name: name, Replicas: 1}
	s.Task.Image = image
	for _, both := range paths {
		source, target, _ := strings.Cut(both, ":")
		s.Task.Mounts = append(s.Task.Mounts, swarm.Mount{Kind: swarm.MountBind, Source: source, Target: target})
	}
	return s
}

func TestOnlyDataDirectoriesThatCanBeReplacedAloneAreVolumes(t *testing.T) {
	agent := binding("agent", "agent", "/srv/agent:/state")
	agent.Mode = swarm.Global
	stack := &swarm.Stack{Services: []swarm.Service{
		agent,
		binding("db", "postgres:17", "/srv/shop/db:/var/lib/postgresql/data"),
		binding("files", "browser", "/srv/shop:/files"),
		binding("web", "web", "/opt/web:/app", "/opt/web/uploads:/uploads", "/var/log/web:/logs", "/run/web:/sockets", "/opt/a.conf:/etc/a.conf", "/srv/{{.Task.Slot}}:/own"),
	}}
	if got, want := Roots(stack.Services), []string{"/opt/web", "/srv/shop/db"}; !slices.Equal(got, want) {
		t.Fatalf("got %q, want %q", got, want)
	}
	web := AsVolumes(stack, unrenamed).Services[3].Task.Mounts
	if m := web[1]; m.Kind != swarm.MountVolume || m.Source != "@opt@web" || m.Subpath != "uploads" {
		t.Errorf("the inner directory became %+v", m)
	}
	for i, m := range web {
		if back := AsBind(m); !reflect.DeepEqual(back, stack.Services[3].Task.Mounts[i]) {
			t.Errorf("%+v came back as %+v", stack.Services[3].Task.Mounts[i], back)
		}
	}
}

func TestOnlyCurrentDataHasARecord(t *testing.T) {
	claim := func(node swarm.NodeID, second int64) Claim {
		return Claim{Node: node, Path: "/srv/db", Service: "shop/db", Slot: 1, Since: time.Unix(second, 0), Served: true, Role: Role{Data: true, Root: "/srv/db"}}
	}
	before, after := Claims{claim("n1", 1)}.Volumes(unrenamed, nil, nil), Claims{claim("n1", 1), claim("n2", 2)}.Volumes(unrenamed, nil, nil)
	if len(before) != 1 || len(after) != 1 || after[0].Node != "n2" || after[0].Stamp.UID == before[0].Stamp.UID {
		t.Errorf("got %+v, and %+v after a start on another node", before, after)
	}
	abandoned := claim("n1", 1)
	abandoned.Released = true
	if got := (Claims{abandoned}).Volumes(unrenamed, nil, nil); len(got) > 0 {
		t.Errorf("abandoned files have the records %+v", got)
	}
	for phase, held := range map[swarm.RestorePhase]bool{swarm.RestorePreparing: false, swarm.RestoreHolding: true, swarm.RestoreSwitching: true, swarm.RestoreResuming: false} {
		restores := []swarm.Restore{{Volume: "shop/@srv@db", Node: "n1", To: "n2", Phase: phase}}
		if got := (Claims{claim("n1", 1)}).Volumes(unrenamed, nil, restores); got[0].Held != held {
			t.Errorf("in phase %d, got %+v", phase, got)
		}
	}
}
