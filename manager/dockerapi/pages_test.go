package dockerapi

import (
	"net/http"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

// TestASnapshotWithoutStacksLeavesNoServices: a manager that fell behind gets the cluster as
// a whole, and no word of each stack that went meanwhile.
func TestASnapshotWithoutStacksLeavesNoServices(t *testing.T) {
	server, _ := operated(t)
	changes := new(once)
	server.Manager().Changes = func() Changes { return changes }
	if got := ask(server, http.MethodGet, "/services", nil).Body.String(); !strings.Contains(got, "shop_web") {
		t.Fatalf("at first there are %s", got)
	}

	changes.told = false
	server.Manager().View = func() View { return fakeView{} }
	if got := ask(server, http.MethodGet, "/services", nil).Body.String(); got != "[]\n" {
		t.Errorf("there are still %s", got)
	}
}

// TestAStackWithEncryptedFilesHidesTheLabelsOfItsNetworks: they may have a variable of an
// encrypted .env, as those of its services may.
func TestAStackWithEncryptedFilesHidesTheLabelsOfItsNetworks(t *testing.T) {
	for want, files := range map[string][]swarm.File{`"a":"b"`: nil, `"a":"(encrypted)"`: {{Kind: swarm.FileSecret, Name: "spec"}}} {
		server, _ := operated(t)
		server.Manager().Blobs.(contentOf).put(t, "now", swarm.Service{Name: "web", Task: swarm.TaskSpec{Files: files}})
		if got := ask(server, http.MethodGet, "/networks/shop_default", nil).Body.String(); !strings.Contains(got, want) {
			t.Errorf("it lacks %s: %s", want, got)
		}
	}
}
