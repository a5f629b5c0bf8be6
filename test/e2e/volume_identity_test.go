package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// TestServiceDoesNotStartOnMissingVolume restarts a service right after its volume directory is
// moved away. The node must refuse to start it even before the managers learn of the loss.
func TestServiceDoesNotStartOnMissingVolume(t *testing.T) {
	c := newManagerCluster(t)
	const file = "services:\n  notes: {image: %s/app:v1, volumes: [\"notes:/notes\"], " + instant + "}\nvolumes: {notes: {}}\n"
	must(t, c.repo.Write(map[string]string{"desk/compose.yaml": fmt.Sprintf(file, c.Registry)}))
	commit, err := c.repo.Push("desk: begin")
	must(t, err)
	c.on(c.leader(), 0, "status", "desk", "--wait", "--revision", commit, "--timeout", "4m")
	c.on(c.leader(), 0, "exec", "desk/notes", "--", "/app", "write", "/notes/page", "first")
	prints := func(want string, args ...string) func() bool {
		return func() bool {
			output, _ := c.leader().Run(t.Context(), args...)
			return strings.Contains(output, want)
		}
	}
	var volumeHost *lab.Host
	c.until("the volume has an identity file", func() bool {
		for _, h := range c.Hosts {
			if globExists(volumePath(h, "desk/notes/identity.json")) {
				volumeHost = h
			}
		}
		return volumeHost != nil
	})
	c.on(c.leader(), 0, "scale", "desk/notes=0", "--wait")

	volume := volumePath(volumeHost, "desk/notes")
	must(t, os.Rename(volume, volumePath(volumeHost, ".elsewhere")))
	c.on(c.leader(), 0, "scale", "desk/notes=1")
	c.until("status names the volume", prints("is missing from the node's disk", "status"))
	if globExists(volume) {
		t.Fatal("the node created an empty volume")
	}

	must(t, os.Remove(volumePath(volumeHost, ".elsewhere/identity.json")))
	must(t, os.Rename(volumePath(volumeHost, ".elsewhere"), volume))
	c.until("status offers the files", prints("gitswarm volume adopt desk/notes --node "+volumeHost.Name, "status"))
	c.on(c.leader(), 0, "volume", "adopt", "desk/notes", "--node", volumeHost.Name)
	c.until("the service has its data", prints("first", "exec", "desk/notes", "--", "/app", "cat", "/notes/page"))
	c.on(c.leader(), 0, "scale", "desk/notes=2", "--wait")
	expect(t, "a second replica", c.on(c.leader(), 0, "exec", "desk/notes.2", "--", "/app", "cat", "/notes/page"), "first")
}
