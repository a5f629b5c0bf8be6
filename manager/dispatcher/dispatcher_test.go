package dispatcher

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	web1 = swarm.TaskID("shop/web.1.a")
	web2 = swarm.TaskID("shop/web.2.b")
)

func TestRegistersANodeThatIsNew(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		p := m.join("n1", wire.Held{})
		node, known := m.store.View().Node("n1")
		if !known || node.State != swarm.NodeReady || node.Availability != swarm.NodeActive || node.Description.Hostname != "n1" {
			t.Errorf("node is %+v", node)
		}
		if p.welcome.Heartbeat != beat/4 {
			t.Errorf("heartbeat is %s", p.welcome.Heartbeat)
		}

		p.send(wire.FromAgent{Describe: &swarm.NodeDescription{Hostname: "n1", BusyPorts: []swarm.Port{{Published: 80}}}})
		within(t, "the node tells its busy port", func() bool {
			node, _ := m.store.View().Node("n1")
			return len(node.Description.BusyPorts) == 1
		})
	})
}

func TestAgentsAreToldToSpeakLessOftenOnceTheyAreMany(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		first := m.join("first", wire.Held{})
		m.dispatcher.mu.Lock()
		for i := range manySessions - 1 {
			s := &session{node: swarm.NodeID(fmt.Sprint("n", i)), wake: make(chan struct{}, 1), heard: time.Now(), end: func(error) {}}
			m.dispatcher.sessions[s.node] = s
		}
		m.dispatcher.mu.Unlock()

		for _, p := range []*puppet{m.join("last", wire.Held{}), first} {
			within(t, "an agent that is there was told", func() bool {
				p.mu.Lock()
				defer p.mu.Unlock()
				return p.spacing == beat
			})
		}
		if later := m.join("later", wire.Held{}); later.welcome.Heartbeat != beat {
			t.Errorf("a new agent is to speak every %s, want %s", later.welcome.Heartbeat, beat)
		}
	})
}

func TestOnlyNodeSendsFewerHeartbeatsUntilAnotherJoins(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		own := m.join("m1", wire.Held{})
		sendsEvery := func(want time.Duration) {
			t.Helper()
			within(t, fmt.Sprint("the manager's own agent is told to send a heartbeat every ", want), func() bool {
				own.mu.Lock()
				defer own.mu.Unlock()
				return own.spacing == want
			})
		}
		sendsEvery(aloneInterval(beat) * 3 / 2)
		if other := m.join("n1", wire.Held{}); other.welcome.Heartbeat != beat/4 {
			t.Errorf("the second node is told to send a heartbeat every %s, want %s", other.welcome.Heartbeat, beat/4)
		}
		sendsEvery(beat / 4)
	})
}

func TestAnAgentHearsOfItsManagerWhileItsNodesLabelsChange(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		p := m.join("n1", wire.Held{})
		changes := 0
		within(t, "the agent hears of its manager", func() bool {
			node, _ := m.store.View().Node("n1")
			time.Sleep(beat / 8)
			changes++
			node.Labels = map[string]string{"changes": strconv.Itoa(changes)}
			m.propose(store.Command{PutNode: &node})
			p.mu.Lock()
			defer p.mu.Unlock()
			return p.signs > 0
		})
	})
}

func TestStreamsTheAssignmentAndItsChanges(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		m.join("n2", wire.Held{})
		m.shop(m.task(web1, "n1"), m.task(web2, "n2"))

		p := m.join("n1", wire.Held{})
		p.sees("task shop/web.1.a run\nnetwork shop/default\nservice shop/web www@shop/default")
		p.report(web1, swarm.TaskHealthy, "")
		p.sees("task shop/web.1.a run\nnetwork shop/default\nservice shop/web shop/web.1.a www@shop/default")

		m.desire(web1, swarm.DesiredDrain)
		p.sees("task shop/web.1.a drain\nnetwork shop/default\nservice shop/web www@shop/default")
		last := p.got()[len(p.got())-1]
		if last.Full || len(last.Changes.Tasks) != 1 || len(last.Changes.Networks) != 0 {
			t.Errorf("the delta carries more than the change: %+v", last)
		}

		p.report(web1, swarm.TaskStopped, "")
		m.decide(store.Decide{Decision: swarm.Decision{Forget: []swarm.TaskID{web1}}})
		p.sees("")
	})
}

func TestANodeWithoutTasksGetsPublishedPortsOnly(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		p := m.join("n1", wire.Held{})
		m.shop(m.task(web2, "n2"))
		m.decide(store.Decide{Endpoints: []swarm.Endpoint{{Service: "shop/api", Ports: []swarm.Port{{Target: 80, Published: 8080}}}}})
		p.sees("service shop/api")
	})
}

func TestAReturningAgentThatHoldsTheRightAssignmentGetsNone(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		m.shop(m.task(web1, "n1"))
		first := m.join("n1", wire.Held{})
		first.sees("task shop/web.1.a run\nnetwork shop/default\nservice shop/web www@shop/default")

		again := m.join("n1", first.now())
		within(t, "the agent hears its index", func() bool { return len(again.got()) > 0 })
		if d := again.got()[0]; d.Full || !d.Changes.Empty() {
			t.Errorf("delta is %+v", d)
		}
		m.desire(web1, swarm.DesiredStop)
		again.sees("task shop/web.1.a stop\nnetwork shop/default\nservice shop/web www@shop/default")

		wrong := m.join("n1", wire.Held{Index: 1, Hash: 99})
		wrong.sees("task shop/web.1.a stop\nnetwork shop/default\nservice shop/web www@shop/default")
		if !wrong.got()[0].Full {
			t.Error("an agent with another hash did not get all")
		}
	})
}

func TestANewerSessionReplacesTheOlder(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		m.shop(m.task(web1, "n1"))
		old := m.join("n1", wire.Held{})
		m.dispatcher.mu.Lock()
		replaced := m.dispatcher.sessions["n1"]
		m.dispatcher.mu.Unlock()
		m.join("n1", wire.Held{})
		within(t, "the older session has ended", func() bool { return old.ended() != nil })
		if got := old.ended().Error(); !strings.Contains(got, errReplaced.Error()) {
			t.Errorf("it ended with %q", got)
		}
		// The stream carries nothing more, but a message may have been received just before it ended.
		m.dispatcher.handle(replaced, wire.FromAgent{Reports: []wire.Report{{Task: web1, Status: swarm.TaskStatus{State: swarm.TaskFailed}}}})
		settle()
		if state := m.status(web1).State; state == swarm.TaskFailed {
			t.Error("the older session was listened to")
		}
	})
}

func TestSendsAllWhenAsked(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		m.shop(m.task(web1, "n1"))
		p := m.join("n1", wire.Held{})
		p.sees("task shop/web.1.a run\nnetwork shop/default\nservice shop/web www@shop/default")
		p.send(wire.FromAgent{Resend: true})
		within(t, "a second full delta came", func() bool {
			return len(p.got()) == 2 && p.got()[1].Full
		})
	})
}

func TestAnAgentThatNeverUnderstandsDoesNotHoldUpItsManager(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		p := m.join("n1", wire.Held{})
		for end := time.Now().Add(resendSpacing + resendSpacing/2); time.Now().Before(end); time.Sleep(time.Millisecond) {
			p.send(wire.FromAgent{Resend: true})
		}
		if all := len(p.got()); all != 3 { // to begin with, at once, and after the pause
			t.Errorf("it was sent everything %d times", all)
		}
	})
}

func TestRefusesAnAgentThatHasSeenMore(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		_, err := m.tryJoin("n1", wire.Held{Index: 1 << 40})
		if err == nil || !strings.Contains(err.Error(), "this manager is at") {
			t.Errorf("error is %v", err)
		}
	})
}

func TestWritesStatusesIntoTheLog(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		m.shop(m.task(web1, "n1"), m.task(web2, "n2"))
		p := m.join("n1", wire.Held{})

		p.report(web1, swarm.TaskPreparing, "pulling 20%")
		within(t, "the status is in the log", func() bool { return m.status(web1).Message == "pulling 20%" })

		p.report(web1, swarm.TaskHealthy, "")
		within(t, "the task is healthy", func() bool { return m.status(web1).State == swarm.TaskHealthy })

		index := m.store.View().Index()
		p.report(web1, swarm.TaskHealthy, "")       // known
		p.report(web1, swarm.TaskPreparing, "late") // older
		p.report(web2, swarm.TaskFailed, "foreign") // of another node
		p.report("shop/web.9.z", swarm.TaskFailed, "unknown")
		time.Sleep(beat)
		if now := m.store.View().Index(); now != index {
			t.Errorf("reports that say nothing wrote %d log entries", now-index)
		}
	})
}

// slowStore takes a millisecond for each write.
type slowStore struct{ *store.Store }

func (s slowStore) Propose(ctx context.Context, c store.Command) (uint64, error) {
	time.Sleep(time.Millisecond)
	return s.Store.Propose(ctx, c)
}

func TestManyStatusesShareLogEntries(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		var tasks []swarm.Task
		for i := range 300 {
			tasks = append(tasks, m.task(swarm.TaskID(fmt.Sprintf("shop/web.%03d.a", i)), "n1"))
		}
		m.shop(tasks...)
		p := m.join("n1", wire.Held{})
		synctest.Wait()
		m.dispatcher.reports.store = slowStore{m.store}
		before := m.store.View().Index()
		for _, task := range tasks {
			p.report(task.ID, swarm.TaskHealthy, "")
		}
		within(t, "all are healthy", func() bool {
			return !slices.ContainsFunc(m.store.View().Tasks("shop"), func(t swarm.Task) bool { return t.Status.State != swarm.TaskHealthy })
		})
		if entries := m.store.View().Index() - before; entries > 2 { // the first at once, the others after that write
			t.Errorf("300 statuses took %d log entries", entries)
		}
	})
}

func TestASilentNodeIsDownAndComesBack(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		other := m.join("n2", wire.Held{})
		m.shop(m.task(web1, "n1"), m.task(web2, "n2"))
		p := m.join("n1", wire.Held{})
		p.report(web1, swarm.TaskHealthy, "")
		other.sees("task shop/web.2.b run\nnetwork shop/default\nservice shop/web shop/web.1.a www@shop/default")

		p.mute()
		state := func() swarm.NodeState {
			node, _ := m.store.View().Node("n1")
			return node.State
		}
		within(t, "the node is down", func() bool { return state() == swarm.NodeDown })
		within(t, "its session has ended", func() bool { return p.ended() != nil })
		other.sees("task shop/web.2.b run\nnetwork shop/default\nservice shop/web www@shop/default")

		m.join("n1", p.now())
		within(t, "the node is ready", func() bool { return state() == swarm.NodeReady })
		other.sees("task shop/web.2.b run\nnetwork shop/default\nservice shop/web shop/web.1.a www@shop/default")
	})
}

func TestANodeThatNeverComesBackAfterTheManagersStartIsDown(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		m.propose(store.Command{PutNode: &swarm.Node{ID: "gone", State: swarm.NodeReady}})
		began := time.Now()
		within(t, "the node is down", func() bool {
			node, _ := m.store.View().Node("gone")
			return node.State == swarm.NodeDown
		})
		if waited := time.Since(began); waited < 2*silenceLimit(beat)-beat {
			t.Errorf("it had only %s to find the new manager", waited)
		}
	})
}

func TestAPauseOfTheManagerIsNotHeldAgainstItsNodes(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		m.join("n1", wire.Held{}).mute()
		for range 20 { // the process stands still again and again
			m.dispatcher.skipPause(beat, time.Now())
			time.Sleep(beat / 2)
		}
		if node, _ := m.store.View().Node("n1"); node.State != swarm.NodeReady {
			t.Errorf("node is %s", node.State)
		}
	})
}

func TestADrainingTaskIsOutOnceEveryNodeHasAppliedIt(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		m.shop(m.task(web1, "n1"), m.task(web2, "n2"))
		one, two := m.join("n1", wire.Held{}), m.join("n2", wire.Held{})
		one.report(web1, swarm.TaskHealthy, "")
		two.sees("task shop/web.2.b run\nnetwork shop/default\nservice shop/web shop/web.1.a www@shop/default")
		one.applies()
		two.applies()

		m.desire(web1, swarm.DesiredDrain)
		two.sees("task shop/web.2.b run\nnetwork shop/default\nservice shop/web www@shop/default")
		one.sees("task shop/web.1.a drain\nnetwork shop/default\nservice shop/web www@shop/default")
		one.applies()
		time.Sleep(beat)
		if m.status(web1).Drained {
			t.Fatal("the task is called drained while a node still sends to it")
		}
		two.applies()
		within(t, "the task is drained", func() bool { return m.status(web1).Drained })
		if state := m.status(web1).State; state != swarm.TaskHealthy {
			t.Errorf("it is %s", state)
		}
	})
}

func TestANodeThatIsDownHoldsUpNoDrain(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		m.shop(m.task(web1, "n1"), m.task(web2, "n2"))
		one, two := m.join("n1", wire.Held{}), m.join("n2", wire.Held{})
		one.report(web1, swarm.TaskHealthy, "")
		two.sees("task shop/web.2.b run\nnetwork shop/default\nservice shop/web shop/web.1.a www@shop/default")
		m.desire(web1, swarm.DesiredDrain)
		one.sees("task shop/web.1.a drain\nnetwork shop/default\nservice shop/web www@shop/default")
		one.applies()
		two.mute()
		within(t, "the task is drained", func() bool { return m.status(web1).Drained })
	})
}

func TestANodeThatWasRemovedHoldsUpNoDrain(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		m.shop(m.task(web1, "n1"))
		one := m.join("n1", wire.Held{})
		one.report(web1, swarm.TaskHealthy, "")
		m.join("n2", wire.Held{})
		gone := swarm.NodeID("n2")
		m.propose(store.Command{By: "ana", RemoveNode: &gone})

		m.desire(web1, swarm.DesiredDrain)
		one.sees("task shop/web.1.a drain\nnetwork shop/default\nservice shop/web www@shop/default")
		one.applies()
		within(t, "the task is drained", func() bool { return m.status(web1).Drained })
	})
}

// TestANodeForWhichAChangeIsNoneHoldsUpNoDrain: it says nothing, for it was told
// nothing, so nobody else would notice that it is there.
func TestANodeForWhichAChangeIsNoneHoldsUpNoDrain(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		d := New(Config{Local: "m1"})
		now := time.Now()
		d.term = &term{presence: newPresence(beat, []swarm.Node{{ID: "n1"}}, now), drains: newDrains()}
		s := &session{node: "n1", wake: make(chan struct{}, 1), nodes: d.nodes}
		d.sessions["n1"] = s
		d.term.presence.noteHeard("n1", "m1", now)
		d.view = newManager(t).store.View()
		d.stacks.draining["shop"] = true
		d.term.noteDrains(d.view.Index(), "shop", []swarm.TaskID{web1})

		s.markChanged("shop")
		if d.reportDrained(); d.reports.drained[web1] {
			t.Fatal("the task is called drained before its change was looked at")
		}
		if delta, some := d.delta(s); some || !d.reports.drained[web1] {
			t.Errorf("the task is drained %v, and the node is told %+v", d.reports.drained[web1], delta)
		}
	})
}

func TestBlobsGoOnlyToTheNodesWhoseTasksNameThem(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		secret, err := m.blobs.PutSecret(t.Context(), []byte("hunter2"))
		if err != nil {
			t.Fatal(err)
		}
		m.spec = m.put(swarm.TaskSpec{Files: []swarm.File{{Kind: swarm.FileSecret, Target: "/s", Content: secret}}})
		m.shop(m.task(web1, "n1"))
		one, two := m.join("n1", wire.Held{}), m.join("n2", wire.Held{})

		if data, err := one.client.Blob(t.Context(), one.welcome.Session, secret); err != nil || string(data) != "hunter2" {
			t.Errorf("n1 got %q, %v", data, err)
		}
		if _, err := one.client.Blob(t.Context(), one.welcome.Session, m.spec); err != nil {
			t.Errorf("n1 did not get its spec: %v", err)
		}
		if _, err := two.client.Blob(t.Context(), two.welcome.Session, secret); err == nil || !strings.Contains(err.Error(), "not referenced by any task on node n2") {
			t.Errorf("n2: %v", err)
		}
		for _, session := range []string{"", "made up"} {
			if _, err := two.client.Blob(t.Context(), session, secret); !wire.Lost(err) || !strings.Contains(err.Error(), "session is over") {
				t.Errorf("session %q: %v", session, err)
			}
		}
		m.decide(store.Decide{Decision: swarm.Decision{Forget: []swarm.TaskID{web1}}})
		if _, err := one.client.Blob(t.Context(), one.welcome.Session, secret); err == nil {
			t.Error("n1 still got the secret of a task that it has no more")
		}

		m.decide(store.Decide{Endpoints: []swarm.Endpoint{{Service: "shop/web", Routes: []swarm.Route{{Name: "web", TLS: true, Sealed: secret}}}}})
		if data, err := two.client.Blob(t.Context(), two.welcome.Session, secret); err != nil || string(data) != "hunter2" {
			t.Errorf("n2, which answers by a route with the secret, got %q, %v", data, err)
		}
	})
}

func TestVolumesThatWereGivenUpGoOnceTheirNodeHasRemovedThem(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		volume := swarm.KeptVolume{ID: "shop/data", Node: "n1"}
		m.decide(store.Decide{Volumes: []swarm.KeptVolume{volume}})
		p := m.joinAs("n1", asideLevel)
		p.send(wire.FromAgent{Removed: []swarm.VolumeID{"shop/data"}}) // nobody asked for that
		p.send(wire.FromAgent{Describe: &swarm.NodeDescription{Hostname: "n1", Build: "told after it"}})
		within(t, "the message after it was heard", func() bool {
			node, _ := m.store.View().Node("n1")
			return node.Description.Build == "told after it"
		})
		volume.Aside = true
		m.propose(store.Command{DropVolumes: []swarm.KeptVolume{volume}})
		p.sees("volume shop/data, set aside")
		p.send(wire.FromAgent{Removed: []swarm.VolumeID{"shop/data"}})
		p.sees("")
		if left := m.store.View().Volumes(); len(left) != 0 {
			t.Errorf("volumes left: %v", left)
		}
	})
}

// TestOnlyChosenNodesAnswerHostNames: a label that comes or goes begins a new session,
// which tells all.
func TestOnlyChosenNodesAnswerHostNames(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		m.decide(store.Decide{Endpoints: []swarm.Endpoint{{Service: "shop/web", Routes: []swarm.Route{{Name: "web", Port: 80}}}}})
		routes := func(p *puppet) (n int) {
			for _, service := range p.now().Assignment.Services {
				n += len(service.Routes)
			}
			return n
		}
		every := m.joinAs("n1", store.Level)
		within(t, "each node has the route", func() bool { return routes(every) == 1 })

		cluster, _ := m.store.View().Cluster()
		cluster.Settings.HTTPNodes = "edge=yes"
		m.propose(store.Command{PutCluster: &cluster})
		within(t, "the session ends", func() bool { return every.ended() != nil })
		without := m.joinAs("n1", store.Level)
		within(t, "the node has something", func() bool { return without.now().Index > 0 })
		if n := routes(without); n != 0 {
			t.Errorf("a node without the label has %d routes", n)
		}

		m.propose(store.Command{By: "ana", PutNode: &swarm.Node{ID: "n1", Labels: map[string]string{"edge": "yes"}}})
		within(t, "the session ends", func() bool { return without.ended() != nil })
		with := m.joinAs("n1", store.Level)
		within(t, "the node with the label has the route", func() bool { return routes(with) == 1 })
	})
}
