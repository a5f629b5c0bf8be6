package runtime

import (
	"sync"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

func TestReplicasShareOneInspectionOfTheirImage(t *testing.T) {
	r := shared.open(t)
	pushed, digest := push(t, "inspected:v1", v1.Config{Env: []string{"A=" + chance()}})
	if err := r.Pull(t.Context(), pushed, digest, nil); err != nil {
		t.Fatal(err)
	}
	name, err := imageName(pushed, digest)
	if err != nil {
		t.Fatal(err)
	}
	var found [8]*image
	var all sync.WaitGroup
	for i := range found {
		all.Go(func() {
			var err error
			if found[i], err = r.image(r.namespaced(t.Context()), name); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	for _, im := range found {
		if im != found[0] {
			t.Fatal("the image was inspected more than once")
		}
	}
}

// The client falls back to gRPC, so nothing else would fail if containerd changed its plugins.
func TestEmbeddedContainerdIsCalledInProcess(t *testing.T) {
	if len(shared.open(t).embedded.options) == 0 {
		t.Error("containerd did not hand over its services")
	}
}
