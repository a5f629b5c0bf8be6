package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// onNode identifies a directory on a simulated disk.
type onNode struct {
	node swarm.NodeID
	id   swarm.VolumeID
}

type fakeFiles struct {
	swarm.StandbyInfo
	data string
}

// fakeDisks plays the volumes and standby copies of all nodes. Tests write a string to a volume and
// check which string the service finds after a failover or a move.
type fakeDisks struct {
	fakeCopier
	site *site

	mu       sync.Mutex
	volumes  map[onNode]fakeFiles
	copies   map[onNode]fakeFiles
	aside    map[onNode]string
	pulled   map[swarm.NodeID]bool
	lastSync swarm.VolumeSync
	leaseAge time.Duration                                // added to the last write that Fence reports
	hook     func(ctx context.Context, step string) error // called before a sync, and after a fence or promotion

	full         bool // no node has free space
	failRemovals int  // how many more calls of RemoveStandby fail
}

const standbyStack = `services:
  db:
    image: REGISTRY/web:1
    volumes: ['store:/data', 'log:/log']
    restart: "no"
    deploy: {update_config: {monitor: 0s}}
    x-gitswarm: {POLICY}
volumes: {store: {}, log: {}}
`

const (
	manualPolicy    = "standby: {interval: 1h}"
	automaticPolicy = "standby: {interval: 1h}, failover: {max_data_loss: 2h}"
)

func (s *site) pushPolicy(policy string) {
	s.Helper()
	s.push(map[string]string{"shop/compose.yaml": strings.Replace(standbyStack, "POLICY", policy, 1)})
	s.synced()
	s.healthy("shop")
}

// siteWithDisks runs a database with two volumes on n1. The other nodes are w2 and w3.
func siteWithDisks(t *testing.T, policy string) (*site, *fakeDisks) {
	s := newSite(t)
	d := &fakeDisks{
		site: s, volumes: map[onNode]fakeFiles{}, copies: map[onNode]fakeFiles{}, aside: map[onNode]string{}, pulled: map[swarm.NodeID]bool{},
	}
	s.config.Agents = d
	s.lead()
	ctx, stop := context.WithCancel(context.Background())
	var playing sync.WaitGroup
	playing.Go(func() { d.play(ctx, s.config.Store) })
	t.Cleanup(func() { stop(); playing.Wait() })
	s.image("1")
	s.pushPolicy(policy)
	s.join("w2", "w3")
	s.until("the nodes have reported their level", func(v *store.View) bool { return s.manager.volumes.CanSync(v, "n1", "w2", "w3") })
	d.await("the volumes exist", func() bool { return len(d.volumes) == 2 })
	if policy != "" {
		s.standbyOn("w2")
	}
	return s, d
}

// play writes stamps, removes dropped volumes and reports the result, as agents do.
func (d *fakeDisks) play(ctx context.Context, state *store.Store) {
	for tick := time.Tick(10 * time.Millisecond); ctx.Err() == nil; <-tick {
		d.mu.Lock()
		view := state.View()
		for _, node := range view.Nodes() {
			if node.State != swarm.NodeReady {
				continue
			}
			for _, v := range view.VolumesOn(node.ID) {
				if d.follow(v) {
					_, _ = state.Propose(ctx, store.Command{DropVolumes: []swarm.KeptVolume{v}}) // the test may be over
				}
			}
			if report := d.report(node.ID); node.Description.Volumes == nil || !slices.Equal(node.Description.Volumes.Copies, report.Copies) {
				node.Description.Volumes, node.Description.Level = report, swarm.Level
				_, _ = state.Propose(ctx, store.Command{PutNode: &node}) // likewise
			}
		}
		d.mu.Unlock()
	}
}

func (d *fakeDisks) follow(v swarm.KeptVolume) (removed bool) {
	at := onNode{v.Node, v.ID}
	files, exists := d.volumes[at]
	switch {
	case !v.Dropped.IsZero():
		if delete(d.volumes, at); exists && v.Aside {
			d.aside[at] = files.data
		}
		return true
	case v.StampState == swarm.StampNew, v.StampState == swarm.StampPending && exists:
		files.Stamp = v.Stamp
		d.volumes[at] = files
	}
	return false
}

func (d *fakeDisks) report(node swarm.NodeID) *swarm.VolumeReport {
	report := new(swarm.VolumeReport)
	for at, files := range d.volumes {
		if at.node == node {
			report.Copies = append(report.Copies, swarm.VolumeCopy{ID: at.id, Stamp: files.Stamp})
		}
	}
	slices.SortFunc(report.Copies, func(a, b swarm.VolumeCopy) int { return cmp.Compare(a.ID, b.ID) })
	return report
}

func (d *fakeDisks) locked(do func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	do()
}

func (d *fakeDisks) await(claim string, holds func() bool) {
	d.site.Helper()
	d.site.until(claim, func(*store.View) (ok bool) { d.locked(func() { ok = holds() }); return ok })
}

func (d *fakeDisks) setState(node swarm.NodeID, state swarm.NodeState) {
	d.locked(func() { d.site.set(node, "", func(n *swarm.Node) { n.State = state }) })
}

func (d *fakeDisks) write(node swarm.NodeID, data string) {
	d.locked(func() {
		files := d.volumes[onNode{node, "shop/store"}]
		files.data = data
		d.volumes[onNode{node, "shop/store"}] = files
	})
}

// servesFrom waits until the database runs on a node, and checks the data that it has there.
func (d *fakeDisks) servesFrom(node swarm.NodeID, want string) {
	d.site.Helper()
	d.site.waitForReplicaOn(node)
	d.locked(func() {
		if got, exists := d.volumes[onNode{node, "shop/store"}]; !exists || got.data != want {
			d.site.Errorf("the volume on %s has %q (exists: %t), want %q", node, got.data, exists, want)
		}
	})
}

// pauseAt makes the next occurrence of a step block until the test sends its result, or its leader
// stops. The returned function waits for the step.
func (d *fakeDisks) pauseAt(step string) (reached func() chan<- error) {
	arrived, result := make(chan struct{}), make(chan error)
	var once sync.Once
	d.locked(func() {
		d.hook = func(ctx context.Context, now string) (err error) {
			if now == step {
				once.Do(func() {
					close(arrived)
					select {
					case err = <-result:
					case <-ctx.Done():
						err = ctx.Err()
					}
				})
			}
			return err
		}
	})
	return func() chan<- error {
		d.site.Helper()
		select {
		case <-arrived:
		case <-time.After(waitTimeout):
			d.site.Fatalf("step %s was never reached", step)
		}
		return result
	}
}

func (d *fakeDisks) step(ctx context.Context, name string) error {
	var hook func(context.Context, string) error
	if d.locked(func() { hook = d.hook }); hook == nil {
		return nil
	}
	return hook(ctx, name)
}

func (d *fakeDisks) reach(nodes ...swarm.NodeID) error {
	for _, node := range nodes {
		if isLost(d.site.config.Store.View(), node) {
			return fmt.Errorf("node %s is not connected", node)
		}
	}
	return nil
}

func (d *fakeDisks) MeasureVolume(_ context.Context, node swarm.NodeID, id swarm.VolumeID) (size, free int64, err error) {
	d.locked(func() {
		if _, exists := d.volumes[onNode{node, id}]; exists {
			size = 1000
		}
		if !d.full {
			free = 1 << 40
		}
	})
	return size, free, d.reach(node)
}

func (d *fakeDisks) Pull(_ context.Context, node swarm.NodeID, _ swarm.PullRequest) error {
	d.locked(func() { d.pulled[node] = true })
	return nil
}

func (d *fakeDisks) SyncVolumes(ctx context.Context, request swarm.VolumeSync, _ func(swarm.SyncProgress)) (swarm.SyncResult, error) {
	if err := errors.Join(d.step(ctx, string(request.Mode)), d.reach(request.From, request.To)); err != nil {
		return swarm.SyncResult{}, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lastSync = request
	result := swarm.SyncResult{Taken: d.site.config.Store.Now()}
	for _, id := range request.Volumes {
		files, to := d.volumes[onNode{request.From, id}], onNode{request.To, id}
		if request.Mode == swarm.SyncLive && (d.copies[to].Taken.IsZero() || d.copies[to].Promoted) {
			result.Taken = time.Time{}
		}
		files.StandbyInfo = swarm.StandbyInfo{Volume: id, From: request.From, Stamp: files.Stamp, Taken: result.Taken, Final: request.Mode == swarm.SyncFinal}
		d.copies[to] = files
	}
	return result, nil
}

func (d *fakeDisks) InspectStandby(_ context.Context, node swarm.NodeID, ids []swarm.VolumeID) (found []swarm.StandbyInfo, err error) {
	d.locked(func() {
		for at, files := range d.copies {
			if at.node == node && (ids == nil || slices.Contains(ids, at.id)) {
				found = append(found, files.StandbyInfo)
			}
		}
	})
	return found, d.reach(node)
}

func (d *fakeDisks) PromoteStandby(ctx context.Context, node swarm.NodeID, ids []swarm.VolumeID, notBefore time.Time) (_ []swarm.StandbyInfo, err error) {
	d.locked(func() {
		for _, id := range ids {
			files := d.copies[onNode{node, id}]
			if files.Taken.IsZero() || files.Taken.Before(notBefore) {
				err = &swarm.SyncError{Failure: swarm.SyncNoCopy, Node: node, Message: "no copy"}
			} else if !files.Promoted {
				d.volumes[onNode{node, id}] = files
				files.Promoted, files.data = true, ""
				d.copies[onNode{node, id}] = files
			}
		}
	})
	return nil, cmp.Or(err, d.step(ctx, "promoted"))
}

func (d *fakeDisks) RemoveStandby(_ context.Context, node swarm.NodeID, ids []swarm.VolumeID) (err error) {
	d.locked(func() {
		if d.failRemovals > 0 {
			d.failRemovals--
			err = fmt.Errorf("node %s is not connected", node)
			return
		}
		maps.DeleteFunc(d.copies, func(at onNode, _ fakeFiles) bool { return at.node == node && slices.Contains(ids, at.id) })
	})
	return err
}

func (d *fakeDisks) RetireStandby(ctx context.Context, node swarm.NodeID, ids []swarm.VolumeID) error {
	d.locked(func() {
		for _, id := range ids {
			if files, exists := d.copies[onNode{node, id}]; exists {
				d.aside[onNode{node, id}] = files.data
			}
		}
	})
	return d.RemoveStandby(ctx, node, ids)
}

func (d *fakeDisks) Fence(ctx context.Context, _ swarm.NodeID, commit func(time.Time, uint64) error) error {
	if err := d.step(ctx, "fenced"); err != nil {
		return err
	}
	lastWrite := time.Now()
	d.locked(func() { lastWrite = lastWrite.Add(d.leaseAge) })
	return commit(lastWrite, 0)
}

// untilVolume waits for a claim about the current record of shop/store, and returns that record.
func (s *site) untilVolume(claim string, holds func(swarm.KeptVolume) bool) (found swarm.KeptVolume) {
	s.Helper()
	s.until(claim, func(view *store.View) bool {
		return slices.ContainsFunc(view.VolumesOf("shop"), func(v swarm.KeptVolume) bool {
			found = v
			return v.ID == "shop/store" && v.Current() && holds(v)
		})
	})
	return found
}

func (s *site) standbyOn(node swarm.NodeID) swarm.KeptVolume {
	s.Helper()
	return s.untilVolume("the standby copy is on "+string(node), func(v swarm.KeptVolume) bool { return v.Standby.Usable() && v.Standby.Node == node })
}

func (s *site) waitsToFailOver(reason string) {
	s.Helper()
	s.untilVolume("the failover waits: "+reason, func(v swarm.KeptVolume) bool { return !v.FailingOver() && strings.Contains(v.Standby.Waiting, reason) })
}

func (s *site) syncNow(node swarm.NodeID) {
	s.Helper()
	_, err := s.manager.SyncVolume(s.Context(), "shop/store", node)
	must(s.T, err)
}

func (s *site) failOver(node swarm.NodeID, options control.FailoverOptions) control.FailoverPlan {
	s.Helper()
	plan, err := s.manager.FailOverVolume(s.Context(), "shop/store", node, options, "ana")
	must(s.T, err)
	return plan
}

func (s *site) untilEvent(text string) {
	s.Helper()
	s.until("an event says "+text, func(view *store.View) bool {
		return slices.ContainsFunc(view.Events(0, 0), func(e swarm.Event) bool { return strings.Contains(e.Text, text) })
	})
}
