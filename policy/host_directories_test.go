package policy

import (
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestDetachingAHostDirectoryWithFilesNeedsApproval(t *testing.T) {
	stack := func(name, source, target string) *swarm.Stack {
		service := swarm.Service{Name: name, Replicas: 2}
		if source != "" {
			service.Task.Mounts = []swarm.Mount{{Kind: swarm.MountBind, Source: source, Target: target}}
		}
		return &swarm.Stack{Name: "shop", Services: []swarm.Service{service}}
	}
	before := stack("web", "/srv/app/uploads", "/app/uploads")
	for name, test := range map[string]struct {
		after *swarm.Stack
		asks  bool
	}{
		"another path":               {stack("web", "/srv/other", "/app/uploads"), true},
		"another target":             {stack("web", "/srv/app/uploads", "/files"), true},
		"no mount":                   {stack("web", "", ""), true},
		"a rename without the mount": {stack("www", "", ""), true},
		"a rename with it":           {stack("www", "/srv/app/uploads", "/app/uploads"), false},
		"a mount of its parent":      {stack("web", "/srv/app", "/app"), false},
	} {
		for _, written := range []bool{true, false} {
			storage := Storage{Deployed: true, Continued: func(swarm.Mount) bool { return false }, Written: func(swarm.Mount) bool { return written }}
			if risks := StorageRisks(before, test.after, storage); (len(risks) > 0) != (test.asks && written) {
				t.Errorf("%s, written %t: got %+v", name, written, risks)
			}
		}
	}
}
