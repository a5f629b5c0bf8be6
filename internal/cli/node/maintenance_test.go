package node

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/manager/status"
)

// fakeAPI serves a leader m1 and one other node, whose state never changes. It records the writes.
type fakeAPI struct {
	node    status.Node
	volumes []status.Volume
	tasks   []status.Task
	backups []status.Backup
	copies  []status.VolumeCopy // nil for an older daemon, which lacks the endpoint

	mu     sync.Mutex
	writes []string
}

func (f *fakeAPI) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	leader := status.Node{ID: "m1", Hostname: "m1", Role: "manager", State: "ready", Availability: "active", Leader: true}
	if r.URL.Path == "/v1/volumes/copies" && f.copies == nil {
		http.NotFound(w, r)
		return
	}
	switch r.Method {
	case http.MethodPost:
		f.writes = append(f.writes, r.URL.Path[strings.LastIndex(r.URL.Path, "/")+1:])
	case http.MethodDelete:
		f.writes = append(f.writes, "delete:"+r.URL.RawQuery)
	}
	_ = json.NewEncoder(w).Encode(map[string]any{
		"/v1/machine": status.Place{Node: "m1"}, "/v1/nodes": []status.Node{leader, f.node}, "/v1/nodes/n2": f.node,
		"/v1/volumes": f.volumes, "/v1/tasks": f.tasks, "/v1/volumes/backups": f.backups, "/v1/volumes/copies": f.copies,
	}[r.URL.Path])
}

func TestRemoveDeletesANodeOnlyWhenThatIsSafeOrForced(t *testing.T) {
	now := time.Now()
	volume := func(move *status.VolumeMove) func(*fakeAPI) {
		return func(f *fakeAPI) { f.volumes = []status.Volume{{ID: "shop/data", Node: "n2", Move: move}} }
	}
	needed := func(f *fakeAPI) {
		f.copies = []status.VolumeCopy{{Volume: "shop/data", ID: "standby", Kind: "standby", Needed: true}}
	}
	for _, c := range []struct {
		name, flags    string
		arrange        func(*fakeAPI)
		writes, output string
	}{
		{"unconfirmed", "", volume(nil), "delete:force=false", ""},
		{"forced", "--force --yes", volume(nil), "role delete:force=true", ""},
		{"moved volume", "--yes", volume(&status.VolumeMove{Ended: &now}), "availability role delete:force=true", ""},
		{"failed move", "--yes", volume(&status.VolumeMove{Ended: &now, Problem: "disk full"}), "availability move availability", "disk full"},
		{"unused volume", "--yes", volume(&status.VolumeMove{}), "availability", "move off n2:\n  shop/data\n"},
		{"used volume", "--yes", func(f *fakeAPI) {
			volume(&status.VolumeMove{})(f)
			f.volumes[0].Services = []string{"db"}
		}, "availability", "shop/data (its services stop briefly)"},
		{"slow move", "--yes", volume(&status.VolumeMove{}), "availability", "timed out: volume shop/data"},
		{"bind mount", "--yes", func(f *fakeAPI) { f.node.LeftBehind = []string{"shop/db.1: /srv"} }, "", "was not removed"},
		{"pinned replica", "--yes", func(f *fakeAPI) { f.node.MustStop = []string{"shop/db.1: pinned"} }, "", "was not removed"},
		{"quorum group", "--yes", func(f *fakeAPI) { f.node.Waits = []string{"shop/db.1 waits"} }, "availability", "shop/db.1 waits"},
		{"still in Raft", "--yes", func(f *fakeAPI) { f.node.Raft = "unreachable" }, "availability role", "handing over"},
		{"running task", "--yes", func(f *fakeAPI) {
			f.node.Tasks, f.tasks = 1, []status.Task{{Service: "shop/web", Slot: 1, Started: &now}}
		}, "availability", "shop/web.1 still runs"},
		{"not heard from", "--yes", func(f *fakeAPI) { f.node.State = "unknown" }, "", "has not reported"},
		{"old copy", "--yes", func(f *fakeAPI) {
			f.volumes = []status.Volume{{Node: "n2", UID: "a", Generation: 1, Unrecorded: true}, {Node: "m1", UID: "a", Generation: 2}}
		}, "availability role delete:force=true", ""},
		{"volume that the drain left", "--yes", func(f *fakeAPI) {
			f.volumes = []status.Volume{{ID: "shop/data", Node: "n2", Services: []string{"db"}}}
		}, "availability availability", "ending the drain"},
		{"backup", "--yes", func(f *fakeAPI) { f.backups = []status.Backup{{Node: "n2"}} }, "availability labels labels", "still has 1 backup"},
		{"backup, forced", "--force --yes", func(f *fakeAPI) {
			f.copies = []status.VolumeCopy{{Volume: "shop/data", Kind: "backup"}, {Volume: "shop/files", Kind: "backup", Target: "s3"}}
		}, "role delete:force=true", "shop/data: the backups that are only there\nwarning"},
		{"data set aside", "--yes", func(f *fakeAPI) {
			f.copies = []status.VolumeCopy{{Volume: "blog/data", Kind: "standby"}, {Volume: "shop/data", ID: "7", Kind: "aside"}}
		}, "availability role delete:force=true", "loses these copies on n2:\n  shop/data 7 (aside)\n"},
		{"last copy of a lost volume", "--yes", needed, "", "Restore them first:\n  gitswarm volume restore shop/data standby"},
		{"last copy of a lost volume, forced", "--force --yes", needed, "role delete:force=true", "the newest usable data"},
		{"dead", "--yes", func(f *fakeAPI) { volume(nil)(f); f.node.State = "down" }, "role delete:force=false", "loses these volumes"},
	} {
		t.Run(c.name, func(t *testing.T) {
			api := &fakeAPI{node: status.Node{ID: "n2", Hostname: "n2", Role: "manager", State: "ready", Availability: "active"}}
			c.arrange(api)
			server := httptest.NewServer(api)
			var output strings.Builder
			cmd := nodeRemoveCommand(&cli.App{Host: "unix:///fake", Stdout: &output, Stderr: &output, Dial: func(context.Context) (net.Conn, error) {
				return net.Dial("tcp", server.Listener.Addr().String())
			}})
			cmd.SilenceUsage, cmd.SilenceErrors = true, true
			cmd.SetArgs(strings.Fields("n2 --timeout 0s " + c.flags))
			fmt.Fprint(&output, cmd.ExecuteContext(t.Context()))
			server.Close()
			if got := strings.Join(api.writes, " "); got != c.writes || !strings.Contains(output.String(), c.output) {
				t.Errorf("got writes %q, want %q and %q in:\n%s", got, c.writes, c.output, &output)
			}
		})
	}
}

func TestUnusedVolumeGoesToTheMostSimilarNode(t *testing.T) {
	ssd := map[string]string{"disk": "ssd"}
	others := []status.Node{{ID: "m1", Role: "manager"}, {ID: "w2", Role: "worker"}, {ID: "w3", Role: "worker", Labels: ssd}}
	for replacing, want := range map[bool]string{false: "w3", true: "m1"} {
		if got := byLikeness(others, status.Node{Role: "worker", Labels: ssd}, replacing); got[0].ID != want {
			t.Errorf("replacing: %t: got %s first, want %s", replacing, got[0].ID, want)
		}
	}
}
