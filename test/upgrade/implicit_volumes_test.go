//go:build upgrades

package upgrade

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/gitswarm/gitswarm/swarm"
)

// notes keeps its data in an anonymous volume, and in an image's VOLUME with two replicas on one node. Nothing
// writes to the VOLUME of "unused".
const notes = `x-service: &service
  image: %[1]s/app:volume
  environment: {EDITION: %[2]s}
  deploy: &deploy {placement: {constraints: [node.hostname == n2]}, update_config: {monitor: 0s}}
services:
  anonymous: {<<: *service, image: "%[1]s/app:v1", volumes: [/data]}
  declared: {<<: *service, deploy: {<<: *deploy, replicas: 2}}
  unused: {<<: *service}
`

var notesWriters = []string{"notes-anonymous-", "notes-declared-"}

// writeToImplicitVolumes has each replica of notes store its name. The result checks that data after the upgrade.
func (c *cluster) writeToImplicitVolumes() (check func()) {
	if c.level() < swarm.ChangeLevel { // the data of earlier releases is in test/e2e/testdata/released
		return func() {}
	}
	must(c.t, c.PushProgram(shared.App, "app:volume", v1.Config{Entrypoint: []string{"/app"}, Volumes: map[string]struct{}{"/data": {}}}))
	c.deploy("notes", fmt.Sprintf(notes, c.Registry, "first"))
	all, writers := c.replicas("notes-"), c.replicas(notesWriters...)
	if len(all) != 4 {
		c.t.Fatalf("notes runs %v, want four replicas", all)
	}
	for name, r := range writers {
		must(c.t, os.WriteFile(r.dataFile(), []byte(name), 0o644))
	}
	return func() {
		c.expectImplicitVolumesListed()
		if now := c.replicas("notes-"); !maps.Equal(now, all) {
			c.t.Fatalf("notes runs %v, want the same containers as before the upgrade: %v", now, all)
		}
		for name, r := range writers { // a container must still write to the files that its successor gets
			file, err := os.OpenFile(r.dataFile(), os.O_WRONLY|os.O_APPEND, 0)
			must(c.t, err)
			_, err = file.WriteString(", upgraded")
			must(c.t, err)
			must(c.t, file.Close())
			c.expectOwnNotes("the upgrade", name, r)
		}
		c.expectNotesSurvive("a restart", func() { c.run("restart", "notes/anonymous", "notes/declared") })
		c.expectNotesSurvive("a crash", func() {
			for _, r := range c.replicas(notesWriters...) {
				id, _, _ := strings.Cut(r.process, ":")
				pid, err := strconv.Atoi(id)
				must(c.t, err)
				must(c.t, syscall.Kill(pid, syscall.SIGKILL))
			}
		})
		c.expectNotesSurvive("a power cut", func() {
			h := c.Hosts[1]
			must(c.t, h.Crash())
			must(c.t, h.Boot())
			must(c.t, h.MountBinaries(c.t.Context()))
			must(c.t, h.StartDaemon(c.t.Context()))
		})
		c.expectNotesSurvive("a commit", func() { c.deploy("notes", fmt.Sprintf(notes, c.Registry, "second")) })
		c.expectImplicitVolumesListed()
	}
}

func (c *cluster) expectImplicitVolumesListed() {
	c.t.Helper()
	want := []string{"notes/anonymous.data on n2", "notes/declared.data on n2", "notes/declared.data.2 on n2"}
	c.eventually(fmt.Sprintf("volume ls lists %q", want), func() error {
		var volumes []struct{ ID, Hostname string }
		must(c.t, json.Unmarshal([]byte(c.run("volume", "ls", "-o", "json")), &volumes))
		var got []string
		for _, v := range volumes {
			if strings.HasPrefix(v.ID, "notes/") {
				got = append(got, v.ID+" on "+v.Hostname)
			}
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			return fmt.Errorf("it lists %q", got)
		}
		return nil
	})
}

// expectNotesSurvive waits until an event has replaced all containers that have data, and checks the new ones.
func (c *cluster) expectNotesSurvive(event string, cause func()) {
	c.t.Helper()
	before := c.replicas(notesWriters...)
	cause()
	var now map[string]replica
	c.eventually("notes has new containers after "+event, func() error {
		now = c.replicas(notesWriters...)
		for name, old := range before {
			if r, runs := now[name]; !runs || r == old || len(now) != len(before) {
				return fmt.Errorf("it runs %v", now)
			}
		}
		return nil
	})
	for name, r := range now {
		c.expectOwnNotes(event, name, r)
	}
}

func (c *cluster) expectOwnNotes(event, name string, r replica) {
	c.t.Helper()
	if got, err := os.ReadFile(r.dataFile()); string(got) != name+", upgraded" {
		c.t.Fatalf("after %s, %s has the data %q (%v)", event, name, got, err)
	}
}
