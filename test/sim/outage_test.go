package sim

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/assemble"
	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/manager"
	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/manager/blobs"
	"github.com/gitswarm/gitswarm/manager/registry"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

var outagesFlag = flag.Int("outages", 40, "how many clusters lose a node after `plan --without` has predicted the result")

// outageSeeds returns the seeds that the flags select, if only one in every so many is played.
func outageSeeds(every int) (seeds []uint64) {
	if *seedFlag != 0 {
		return []uint64{*seedFlag}
	}
	for i := range max(*outagesFlag/every, 3) {
		seeds = append(seeds, *firstFlag+uint64(i))
	}
	return seeds
}

// TestOutagePredictionEqualsWhatHappens kills a worker of a real leader with played nodes.
func TestOutagePredictionEqualsWhatHappens(t *testing.T) {
	images, err := registry.New(registry.Config{})
	check(t, err)
	seen := make(map[string]int)
	for _, seed := range outageSeeds(1) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			root := scratch(t)
			config := manager.Config{Node: "m1", Registry: images, Syncer: gitsync.New(gitsync.Config{Dir: root + "/git"})}
			synctest.Test(t, func(t *testing.T) {
				for _, kind := range kindsIn(loseWorker(t, seed, root, config)) {
					seen[kind]++
				}
			})
		})
	}
	t.Logf("clusters by what was predicted: %v", seen)
	for _, kind := range []string{"service down", "service interrupted", "service degraded", "service recovers", "data none", "data failover"} {
		if *seedFlag == 0 && *outagesFlag >= 40 && seen[kind] == 0 {
			t.Errorf("no cluster had a prediction of the kind %q", kind)
		}
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startLeader runs a manager with all of its controllers until the test ends.
func startLeader(t *testing.T, seed uint64, root string, config manager.Config) (*process, *playedNodes) {
	keyring, err := seal.Create(filepath.Join(root, "keys"))
	check(t, err)
	config.Blobs, err = blobs.Open(filepath.Join(root, blobsDir), keyring)
	check(t, err)
	config.Store, err = store.Open(store.Config{Dir: filepath.Join(root, raftDir), Node: config.Node, Keyring: keyring, Disk: newDisk()})
	check(t, err)
	nodes := newPlayedNodes(config.Store, seed)
	config.Agents = nodes
	leader, err := manager.New(config)
	check(t, err)
	var running sync.WaitGroup
	running.Go(func() { leader.Run(t.Context()) })
	running.Go(func() { nodes.run(t.Context()) })
	t.Cleanup(func() {
		running.Wait()
		check(t, config.Store.Close())
		check(t, config.Blobs.Close())
	})
	for config.Store.View().ClusterID() == "" {
		time.Sleep(100 * time.Millisecond)
	}
	return &process{Parts: &assemble.Parts{Store: config.Store, Blobs: config.Blobs, Leader: leader}}, nodes
}

func loseWorker(t *testing.T, seed uint64, root string, config manager.Config) api.Outage {
	p, played := startLeader(t, seed, root, config)
	propose := func(c store.Command) {
		_, err := p.Store.Propose(t.Context(), c)
		check(t, err)
	}
	draw, library := outageDraw{rand.New(rand.NewPCG(seed, 0)), true}, newLibrary()
	nodes := draw.nodes()
	for _, node := range nodes {
		propose(store.Command{PutNode: &node})
	}
	deployDrawn(t, draw, p, library, time.Sleep)
	if draw.oneIn(6) {
		propose(store.Command{By: "ana", PutNode: &swarm.Node{ID: nodes[draw.IntN(len(nodes))].ID, Availability: swarm.NodePaused}})
	}
	time.Sleep(10 * time.Second)
	synctest.Wait()

	victim, index := nodes[1+draw.IntN(len(nodes)-1)].ID, p.Store.View().Index()
	predicted, err := p.Leader.PlanOutage(t.Context(), api.OutageRequest{Nodes: []swarm.NodeID{victim}})
	check(t, err)
	if synctest.Wait(); p.Store.View().Index() != index {
		t.Error("the prediction changed the state")
	}
	before := played.running()
	volumes, copies := played.disks()

	played.kill(victim)
	time.Sleep(3 * time.Second) // three heartbeats
	propose(store.Command{PutNode: &swarm.Node{ID: victim, State: swarm.NodeDown}})
	time.Sleep(time.Minute)
	synctest.Wait()

	after, _ := played.disks()
	want := slices.Concat(observe(p.Store.View(), library, before, played.running()), observeVolumes(victim, volumes, after, copies))
	want = append(want, observeHostDirectories(victim, library, before)...)
	compareOutage(t, predicted, want, true)
	return predicted
}

// deployDrawn commits stacks, and then previews that take the remaining capacity.
func deployDrawn(t *testing.T, draw outageDraw, p *process, library *library, wait func(time.Duration)) {
	stacks := 2 + draw.IntN(4)
	for i := range stacks + draw.IntN(3) {
		accept := store.AcceptStack{Name: swarm.StackName(fmt.Sprint("app", i))}
		if i >= stacks {
			accept.Name, accept.Preview = swarm.StackName(fmt.Sprint("a-pr", i)), &swarm.Preview{Name: fmt.Sprint("pr", i), Until: time.Now().Add(time.Hour)}
			if draw.oneIn(2) { // stacks are reconciled in the order of their names
				accept.Name = "z" + accept.Name
			}
		}
		stack := draw.stack(accept.Name, accept.Preview != nil)
		for i := range stack.Services {
			service := &stack.Services[i]
			service.Task.Env = map[string]string{"SERVICE": string(stack.Name) + "/" + service.Name} // one spec per service
			spec, err := put(t.Context(), p, service.Task)
			check(t, err)
			service.Spec = spec
		}
		content, err := put(t.Context(), p, stack)
		check(t, err)
		library.keep(content, stack)
		accept.Head = swarm.Rendered{Revision: swarm.NewRevision("main", "c0"), Content: content}
		_, err = p.Store.Propose(t.Context(), store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{accept}}})
		check(t, err)
		wait(2 * time.Second)
	}
}

// TestOutagePredictionHoldsForKilledMachines cuts the power of any one machine, or of a majority of the
// managers, in a cluster with real agents, heartbeats and elections.
func TestOutagePredictionHoldsForKilledMachines(t *testing.T) {
	for _, seed := range outageSeeds(40) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			play(t, seed, *seedFlag != 0, func(s *sim) { s.loseMachines() })
		})
	}
}

func (s *sim) loseMachines() {
	s.rules.judging.Lock()
	s.rules.story = nil // it knows only stacks with one service
	s.rules.judging.Unlock()
	wait := func(d time.Duration) {
		for range d / stepTime {
			s.step()
		}
	}
	draw, leader := outageDraw{Rand: s.chance}, s.leader().running
	for _, n := range s.nodes {
		_, err := leader.Store.Propose(context.Background(), store.Command{By: "ana", PutNode: &swarm.Node{ID: n.id, Labels: draw.labels()}})
		s.must(err)
	}
	deployDrawn(s.t, draw, leader, s.library, wait)
	wait(5 * time.Second)

	victims := []swarm.NodeID{s.anyNode().id}
	if s.seed%3 == 0 {
		victims = nil
		for _, h := range s.hosts[:len(s.hosts)/2+1] {
			victims = append(victims, swarm.NodeID(h.name))
		}
	}
	predicted, err := leader.Leader.PlanOutage(context.Background(), api.OutageRequest{Nodes: victims})
	s.must(err)
	before := s.containers()
	for _, n := range s.nodes {
		if slices.Contains(victims, n.id) {
			s.network.crash(string(n.id))
			s.fell(n, true)
		}
	}
	for _, h := range s.hosts {
		if slices.Contains(victims, swarm.NodeID(h.name)) {
			s.kill(h, true)
		}
	}
	wait(20 * time.Second)

	if lost := s.leader() == nil; lost != predicted.Managers.QuorumLost {
		s.t.Errorf("predicted: %s Without a leader: %t", predicted.Managers.Summary, lost)
	}
	var view *store.View
	if leader := s.leader(); leader != nil {
		view = leader.running.Store.View()
	}
	compareOutage(s.t, predicted, observe(view, s.library, before, s.containers()), false)
}

// containers returns what the nodes' runtimes run.
func (s *sim) containers() (tasks []swarm.Task) {
	for _, n := range s.nodes {
		for _, id := range n.runtime.Running() {
			c := n.container(id)
			tasks = append(tasks, swarm.Task{ID: id, Service: c.Service, Slot: c.Slot, Node: n.id, Spec: c.SpecDigest})
		}
	}
	return tasks
}

// observe describes what became of the containers, in the words of compareOutage. The view only
// supplies the scheduler's reasons, and is nil if there is no leader.
func observe(view *store.View, library *library, before, after []swarm.Task) (facts []string) {
	counts, members := make(map[string][3]int), make(map[string]int)
	for _, old := range before {
		stayed := slices.ContainsFunc(after, func(t swarm.Task) bool { return t.ID == old.ID })
		at := slices.IndexFunc(after, func(t swarm.Task) bool { return t.Replica() == old.Replica() })
		subjects := []string{"service " + string(old.Service)}
		if service := library.service(old.Spec); service.Quorum != "" {
			subjects = append(subjects, fmt.Sprintf("group %s/%s", old.Service.Stack(), service.Quorum))
		} else if name, _, found := strings.Cut(string(old.Service), "-member"); found {
			subjects = append(subjects, "group "+name)
		}
		for _, subject := range subjects {
			c := counts[subject]
			counts[subject], members[subject] = [3]int{c[0] + 1, c[1] + oneIf(stayed), c[2] + oneIf(at >= 0)}, members[subject]+1
		}
		switch replica := fmt.Sprintf("replica %s.%d from %s", old.Service, old.Slot, old.Node); {
		case stayed:
		case at >= 0:
			facts = append(facts, replica+" restarts on "+string(after[at].Node))
		default:
			facts = append(facts, replica+" waits"+schedulerReason(view, old))
		}
	}
	for subject, c := range counts {
		needed := 1
		if strings.HasPrefix(subject, "group") {
			needed = members[subject]/2 + 1
		}
		if c[1] < c[0] {
			facts = append(facts, fmt.Sprintf("%s has %v, stops %t, stays down %t", subject, c, c[1] < needed, c[2] < needed))
		}
	}
	return facts
}

// schedulerReason returns why the successor of a task has no node, or "" if it has one or there is none.
func schedulerReason(view *store.View, old swarm.Task) string {
	if view == nil {
		return ""
	}
	for _, task := range view.Tasks(old.Service.Stack()) {
		if task.Replica() == old.Replica() && task.Node == "" && task.Desired <= swarm.DesiredRun {
			_, reason, _ := strings.Cut(task.Status.Message, ": ")
			return ": " + reason
		}
	}
	return ""
}

// observeVolumes describes what became of the volumes on a node's disk.
func observeVolumes(node swarm.NodeID, before, after map[place]swarm.VolumeStamp, copies map[place]swarm.StandbyInfo) (facts []string) {
	for at := range before {
		if at.node != node {
			continue
		}
		fact := "has no copy"
		for there, info := range copies {
			if there.volume == at.volume && info.From == node {
				_, promoted := after[there]
				fact = fmt.Sprintf("has a copy of %s on %s, fails over %t", info.Taken.Format(time.StampMilli), there.node, promoted)
			}
		}
		facts = append(facts, fmt.Sprint("volume ", at.volume, " ", fact))
	}
	return facts
}

// observeHostDirectories describes the host directories that containers used on a node. Nothing copies them here.
func observeHostDirectories(node swarm.NodeID, library *library, tasks []swarm.Task) (facts []string) {
	for _, task := range tasks {
		for _, mount := range library.service(task.Spec).Task.Mounts {
			if task.Node == node && mount.Kind == swarm.MountBind {
				facts = append(facts, fmt.Sprintf("volume %s/%s has no copy", task.Service.Stack(), strings.ReplaceAll(mount.Source, "/", "@")))
			}
		}
	}
	return facts
}

// compareOutage fails the test unless a prediction states exactly the observed facts.
func compareOutage(t *testing.T, predicted api.Outage, observed []string, volumes bool) {
	var facts []string
	const counted = "%s has %v, stops %t, stays down %t"
	for _, s := range predicted.Services {
		down := s.Outcome == "down"
		facts = append(facts, fmt.Sprintf(counted, "service "+s.Service, [3]int{s.Before, s.During, s.After}, down || s.Outcome == "interrupted", down))
		for _, r := range s.Replicas {
			fact := fmt.Sprintf("replica %s.%d from %s", s.Service, r.Slot, r.From)
			switch {
			case r.To != "":
				fact += " restarts on " + r.To
			case r.Slot == 0, predicted.Managers.QuorumLost, // the scheduler is not asked, or has found a node
				strings.HasPrefix(r.Reason, "no replacement starts"), strings.HasPrefix(r.Reason, "its data directory"):
				fact += " waits"
			default:
				fact += " waits: " + r.Reason
			}
			facts = append(facts, fact)
		}
	}
	for _, g := range predicted.Groups {
		name, _, _ := strings.Cut(g.Name, "-member")
		down := g.Outcome == "down"
		facts = append(facts, fmt.Sprintf(counted, "group "+string(g.Stack)+"/"+name, [3]int{g.Before, g.During, g.After}, down || g.Outcome == "interrupted", down))
	}
	for _, d := range predicted.Data {
		switch {
		case d.Kind != "volume" || !volumes:
		case d.Copy == nil:
			facts = append(facts, "volume "+d.Name+" has no copy")
		default:
			facts = append(facts, fmt.Sprintf("volume %s has a copy of %s on %s, fails over %t", d.Name, d.Copy.Taken.Format(time.StampMilli), d.Copy.Where, d.Recovery == "failover"))
		}
	}
	only := func(these, others []string) string {
		return strings.Join(slices.DeleteFunc(slices.Sorted(slices.Values(these)), func(f string) bool { return slices.Contains(others, f) }), "\n  ")
	}
	if wrong, missed := only(facts, observed), only(observed, facts); wrong != "" || missed != "" {
		t.Errorf("only predicted:\n  %s\nonly observed:\n  %s", wrong, missed)
	}
	if *seedFlag != 0 {
		text, _ := json.MarshalIndent(predicted, "", " ")
		t.Log(string(text))
	}
}

// kindsIn returns the kinds of statement in a prediction.
func kindsIn(predicted api.Outage) []string {
	kinds := make(map[string]bool)
	for _, s := range predicted.Services {
		kinds["service "+string(s.Outcome)] = true
		for _, r := range s.Replicas {
			kinds["preempted"] = kinds["preempted"] || r.Preempted
		}
	}
	for _, g := range predicted.Groups {
		kinds["group "+string(g.Outcome)] = true
	}
	for _, d := range predicted.Data {
		kinds["data "+string(d.Recovery)] = true
	}
	maps.DeleteFunc(kinds, func(_ string, seen bool) bool { return !seen })
	return slices.Collect(maps.Keys(kinds))
}

func oneIf(b bool) int {
	if b {
		return 1
	}
	return 0
}
