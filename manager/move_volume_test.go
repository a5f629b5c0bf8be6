package manager

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/errtext"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// fakeCopier is a fake volumeAgents whose copies finish when the test sends a result.
type fakeCopier struct {
	free   int64
	copies chan chan error // receives a channel for each copy that starts; the test sends the result on it
}

func (*fakeCopier) Upgrade(context.Context, swarm.NodeID, swarm.UpgradeRequest) (swarm.UpgradeAnswer, error) {
	return swarm.UpgradeAnswer{}, errors.New("upgrade not supported")
}

func (c *fakeCopier) MeasureVolume(_ context.Context, node swarm.NodeID, _ swarm.VolumeID) (size, free int64, err error) {
	if node == "n1" {
		return 1000, 0, nil
	}
	return 0, c.free, nil
}

func (c *fakeCopier) Pull(_ context.Context, node swarm.NodeID, request swarm.PullRequest) error {
	if node != "spare" || request.Manifest == "" {
		return fmt.Errorf("unexpected pull on %s: %+v", node, request)
	}
	return nil
}

func (c *fakeCopier) CopyVolume(ctx context.Context, _ swarm.VolumeID, _, _ swarm.NodeID, progress func(checked bool, bytes int64)) error {
	end := make(chan error)
	select {
	case c.copies <- end:
	case <-ctx.Done():
		return ctx.Err()
	}
	progress(false, 1000)
	select {
	case err := <-end:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// siteWithVolume returns a site that runs stack "shop" from files on n1 and has a second node,
// "spare".
func siteWithVolume(t *testing.T, files map[string]string) (*site, *fakeCopier) {
	s := newSite(t)
	agents := &fakeCopier{free: 1 << 40, copies: make(chan chan error)}
	s.config.Agents = agents
	s.lead()
	s.image("1")
	s.push(files)
	s.healthy("shop")
	s.join("spare")
	for _, id := range []swarm.NodeID{"n1", "spare"} {
		s.set(id, "", func(n *swarm.Node) { n.Description.Level = swarm.Level })
	}
	return s, agents
}

// waitForReplicaOn waits until the only replica of stack "shop" is running on node.
func (s *site) waitForReplicaOn(node swarm.NodeID) {
	s.Helper()
	s.until("the service runs on "+string(node), func(v *store.View) bool {
		count := replicas(v, "shop")
		return count[node] == 1 && total(count) == 1
	})
}

func TestVolumeMoveSurvivesFailover(t *testing.T) {
	s, agents := siteWithVolume(t, database("store"))
	moved, err := s.manager.MoveVolume(t.Context(), "shop/store", "", "spare", "ana")
	must(t, err)
	if len(moved) != 1 {
		t.Errorf("MoveVolume = %v, want one volume", moved)
	}
	<-agents.copies
	if users := total(replicas(s.config.Store.View(), "shop")); users != 0 {
		t.Errorf("%d tasks are running during the copy, want 0", users)
	}
	s.refuses(s.manager.ReleaseVolume(t.Context(), "shop/store", "", "ana"), "is moving to node")

	s.lead() // the failover aborts the first copy
	(<-agents.copies) <- nil
	s.waitForReplicaOn("spare")
	s.healthy("shop")

	for _, volume := range s.config.Store.View().VolumesOf("shop") {
		if volume.Moved() != (volume.Node == "n1") {
			t.Errorf("volume = %+v, want only the copy on n1 marked as moved", volume)
		}
	}
	_, err = s.manager.MoveVolume(t.Context(), "shop/store", "", "n1", "ana")
	s.refuses(err, "gitswarm volume rm shop/store --node one")
	must(t, s.manager.RemoveVolume(t.Context(), "shop/store", "n1", "ana"))
}

func TestFailedMoveRestartsServiceOnSourceNode(t *testing.T) {
	s, agents := siteWithVolume(t, database("store"))
	for _, end := range []func(chan error){
		func(copied chan error) { copied <- errors.New("no space left on device") },
		func(chan error) { must(t, s.manager.StopMove(t.Context(), "shop/store", "ana")) },
		func(chan error) { s.set("spare", "", func(n *swarm.Node) { n.State = swarm.NodeDown }) },
	} {
		_, err := s.manager.MoveVolume(t.Context(), "shop/store", "", "spare", "ana")
		must(t, err)
		end(<-agents.copies)
		s.waitForReplicaOn("n1")
		volumes := s.config.Store.View().VolumesOf("shop")
		if len(volumes) != 2 || volumes[0].Move.Problem == "" || volumes[1].Dropped.IsZero() {
			t.Errorf("volumes = %+v, want the source kept and the destination dropped", volumes)
		}
		s.set("spare", "", func(n *swarm.Node) { n.State = swarm.NodeReady })
		_, err = s.manager.MoveVolume(t.Context(), "shop/store", "", "spare", "ana")
		s.refuses(err, errtext.StaleCopy)
		s.propose(store.Command{DropVolumes: volumes[1:]}) // as if the node had deleted it
	}
}

func TestOldCopyIsReusedIfDestinationIsLost(t *testing.T) {
	s, agents := siteWithVolume(t, database("store"))
	_, err := s.manager.MoveVolume(t.Context(), "shop/store", "", "spare", "ana")
	must(t, err)
	(<-agents.copies) <- nil
	s.waitForReplicaOn("spare")

	tomorrow := time.Now().Add(25 * time.Hour)
	if old := s.manager.volumes.Expiry(t.Context(), s.config.Store.View(), tomorrow).Delete; len(old) != 1 || old[0].Node != "n1" {
		t.Errorf("expired a day after the move: %+v, want the copy on n1", old)
	}
	s.set("spare", "", func(n *swarm.Node) { n.State = swarm.NodeDown })
	if old := s.manager.volumes.Expiry(t.Context(), s.config.Store.View(), tomorrow).Delete; len(old) != 0 {
		t.Errorf("expired %+v, but it is the only copy left", old)
	}

	must(t, s.manager.ReleaseVolume(t.Context(), "shop/store", "spare", "ana"))
	s.waitForReplicaOn("n1")
	volumes := s.config.Store.View().VolumesOf("shop")
	if len(volumes) != 2 || volumes[0].Moved() || volumes[1].Dropped.IsZero() {
		t.Errorf("volumes = %+v, want the copy on n1 current and the one on spare dropped", volumes)
	}
}

func TestOldCopyIsDeletedWithItsVolume(t *testing.T) {
	s, agents := siteWithVolume(t, database("store"))
	_, err := s.manager.MoveVolume(t.Context(), "shop/store", "", "spare", "ana")
	must(t, err)
	(<-agents.copies) <- nil
	s.waitForReplicaOn("spare")
	s.push(database("other"))
	s.approve(s.asks("shop", "shop/store"))
	s.settlesOn("shop", "other")

	must(t, s.manager.RemoveVolume(t.Context(), "shop/store", "spare", "ana"))
	for _, v := range s.config.Store.View().CopiesOf("shop/store") {
		if v.Dropped.IsZero() || v.Aside != (v.Node == "spare") {
			t.Errorf("copy = %+v, want both dropped and only the one on spare set aside", v)
		}
	}
}

func TestReleaseDoesNotReturnToARemovedNode(t *testing.T) {
	s, agents := siteWithVolume(t, database("store"))
	_, err := s.manager.MoveVolume(t.Context(), "shop/store", "", "spare", "ana")
	must(t, err)
	(<-agents.copies) <- nil
	s.waitForReplicaOn("spare")
	s.join("third")
	s.propose(store.Command{RemoveNode: new(swarm.NodeID("n1"))})
	s.set("spare", "", func(n *swarm.Node) { n.State = swarm.NodeDown })

	must(t, s.manager.ReleaseVolume(t.Context(), "shop/store", "spare", "ana"))
	if volumes := s.config.Store.View().VolumesOf("shop"); slices.ContainsFunc(volumes, func(v swarm.KeptVolume) bool { return v.Node == "n1" }) {
		t.Errorf("volumes = %+v, want none on the removed node", volumes)
	}
	s.until("the service runs on a new volume", func(v *store.View) bool { return replicas(v, "shop")["third"] == 1 })
}

func TestExpiredCopyOnRemovedNodeIsForgotten(t *testing.T) {
	s, agents := siteWithVolume(t, database("store"))
	s.move("n1", "spare")
	(<-agents.copies) <- nil
	s.waitForReplicaOn("spare")
	s.propose(store.Command{RemoveNode: new(swarm.NodeID("n1"))})
	s.propose(store.Command{DropVolumes: []swarm.KeptVolume{{ID: "shop/store", Node: "n1"}}})

	must(t, s.manager.volumes.Expire(t.Context(), s.config.Store.View()))
	if copies := s.config.Store.View().CopiesOf("shop/store"); len(copies) != 1 || copies[0].Node != "spare" {
		t.Errorf("copies = %+v, want only the one on spare", copies)
	}
}

func TestMoveFailsPreflightChecks(t *testing.T) {
	s, agents := siteWithVolume(t, map[string]string{"shop/compose.yaml": `services:
  db:
    image: REGISTRY/web:1
    volumes: ['store:/data', 'log:/log', 'share:/share']
    deploy: {update_config: {monitor: 0s}, placement: {constraints: [node.labels.disk!=slow]}}
volumes: {store: {}, log: {}, share: {driver_opts: {type: nfs, o: addr=nas, device: ":/srv"}}}
`})
	wantRejected := func(volume swarm.VolumeID, to swarm.NodeID, want string) {
		t.Helper()
		_, err := s.manager.MoveVolume(t.Context(), volume, "", to, "ana")
		s.refuses(err, want)
	}
	wantRejected("shop/nothing", "spare", "gitswarm volume ls")
	wantRejected("shop/share", "spare", "nothing to move")
	wantRejected("shop/store", "n1", "already")
	s.set("spare", "ana", func(n *swarm.Node) { n.Availability = swarm.NodePaused })
	wantRejected("shop/store", "spare", "gitswarm node activate spare")
	s.set("spare", "ana", func(n *swarm.Node) { n.Availability, n.Labels = swarm.NodeActive, map[string]string{"disk": "slow"} })
	const unsuited = "node spare cannot run shop/db.1: constraint node.labels.disk!=slow is not met"
	if _, err := s.manager.MoveVolume(t.Context(), "shop/store", "", "spare", "ana"); err == nil || !strings.HasSuffix(err.Error(), unsuited) {
		t.Errorf("got %v, want an error that ends with %q", err, unsuited)
	}
	s.set("spare", "ana", func(n *swarm.Node) { n.Labels = map[string]string{"disk": "fast"} })
	agents.free = 10
	wantRejected("shop/store", "spare", "has 10B free")
	s.waitForReplicaOn("n1")

	backup := swarm.Backup{Volume: "shop/log", ID: "20261221-120000", From: "n1", Node: "spare", Files: true, Began: time.Now()}
	s.propose(store.Command{PutBackup: &backup})
	wantRejected("shop/log", "spare", "backed up")
	wantRejected("shop/store", "spare", "volume shop/log is being backed up")
	backup.Ended = time.Now()
	s.propose(store.Command{PutBackup: &backup})

	agents.free = 1 << 20
	moved, err := s.manager.MoveVolume(t.Context(), "shop/store", "", "spare", "ana")
	if must(t, err); len(moved) != 2 || !strings.Contains(string(moved[0]), "log") {
		t.Errorf("MoveVolume = %v, want both volumes that the service mounts", moved)
	}
	wantRejected("shop/store", "spare", "--cancel")
	(<-agents.copies) <- nil
	(<-agents.copies) <- nil
	s.waitForReplicaOn("spare")
}

func TestServiceWithNetworkShareFailsOver(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": `services: {db: {image: REGISTRY/web:1, volumes: ['share:/data'], deploy: {update_config: {monitor: 0s}}}}
volumes: {share: {driver_opts: {type: nfs, o: addr=nas, device: ":/srv"}}}
`})
	s.healthy("shop")
	s.join("spare")
	s.set("n1", "", func(n *swarm.Node) { n.State = swarm.NodeDown })
	s.waitForReplicaOn("spare")
}

func TestStacksShareExternalVolume(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.join("spare")
	s.until("both nodes have joined", func(v *store.View) bool { return len(v.Nodes()) == 2 })
	for _, id := range []swarm.NodeID{"n1", "spare"} {
		s.set(id, "", func(n *swarm.Node) { n.Description.Level = swarm.Level })
	}
	created, err := s.manager.CreateVolume(t.Context(), "media", "spare", nil, "ana")
	must(t, err)
	for i := range 2 { // the name can be reused after removal
		share, err := s.manager.CreateVolume(t.Context(), "photos", "", map[string]string{"type": "nfs", "o": "addr=nas", "device": ":/srv"}, "ana")
		must(t, err)
		if i == 0 {
			must(t, s.manager.RemoveVolume(t.Context(), share.ID, "", "ana"))
		}
	}
	_, err = s.manager.CreateVolume(t.Context(), "media", "", nil, "ana")
	s.refuses(err, "already exists")
	_, err = s.manager.CreateVolume(t.Context(), "films", "", map[string]string{"type": "zfs"}, "ana")
	s.refuses(err, "type")

	const stack = `services: {db: {image: REGISTRY/web:1, volumes: ['films:/films', 'photos:/photos', 'own:/own'], deploy: {update_config: {monitor: 0s}}, x-gitswarm: {backup: {volume: media}}}}
volumes: {films: {external: true, name: media}, photos: {external: true}, own: {}}
`
	s.push(map[string]string{"shop/compose.yaml": stack, "blog/compose.yaml": stack})
	for _, name := range []swarm.StackName{"shop", "blog"} {
		content, err := s.manager.content(t.Context(), s.healthy(name).Accepted.Content)
		must(t, err)
		if backup := content.Services[0].Backup; backup.Volume != string(created.ID) {
			t.Errorf("%s backs up volume %s, want the external volume", name, backup.Volume)
		}
		for _, mount := range content.Services[0].Task.Mounts {
			shared := mount.Source == string(created.ID) || mount.Kind == swarm.MountFilesystem && mount.Source == ":/srv"
			if shared != (mount.Target != "/own") {
				t.Errorf("%s mounts %+v", name, mount)
			}
		}
		if tasks := s.config.Store.View().Tasks(name); tasks[0].Node != "spare" {
			t.Errorf("%s runs on %s, want the volume's node", name, tasks[0].Node)
		}
	}
	s.refuses(s.manager.RemoveVolume(t.Context(), created.ID, "", "ana"), "in use by")
}
