package placement

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

var spreadSeeds = flag.Uint64("spread-seeds", 25, "number of random clusters in each test of spread")

// A rolloutLab runs one stack with the real reconciler, placer and store. Its agents report in random order.
type rolloutLab struct {
	*depot
	random   *rand.Rand
	placer   *Placer
	now      time.Time
	contents map[swarm.Digest]*swarm.Stack
	fails    func(swarm.Task) swarm.TaskState // how a task ends instead of becoming healthy, or zero
}

func newRolloutLab(t *testing.T, seed uint64) *rolloutLab {
	l := &rolloutLab{depot: newDepot(t), random: rand.New(rand.NewPCG(seed, 1)), contents: make(map[swarm.Digest]*swarm.Stack)}
	l.placer = New(Config{Store: l.store, Claims: func(*store.View, swarm.Task) *swarm.Claims { return nil }})
	l.now = l.store.Now()
	return l
}

func (l *rolloutLab) join(id swarm.NodeID, zone string, memory int64) {
	l.propose(store.Command{PutNode: &swarm.Node{
		ID: id, State: swarm.NodeReady, Availability: swarm.NodeActive, Role: swarm.RoleWorker, Labels: map[string]string{"zone": zone},
		Description: swarm.NodeDescription{Level: swarm.Level, Resources: swarm.Resources{Memory: memory}},
	}})
}

// commit accepts a revision in which all services have the given spec.
func (l *rolloutLab) commit(spec swarm.Digest, services []swarm.Service) {
	stack := &swarm.Stack{Name: "shop", Services: slices.Clone(services)}
	for i := range stack.Services {
		stack.Services[i].Spec = spec
	}
	content := swarm.Digest(fmt.Sprint("sha256:", len(l.contents)))
	l.contents[content] = stack
	head := swarm.Rendered{Revision: swarm.NewRevision("main", fmt.Sprint(len(l.contents))), Content: content}
	l.propose(store.Command{AcceptStacks: &store.AcceptStacks{Source: "main", Stacks: []store.AcceptStack{{Name: "shop", Head: head}}}})
}

func (l *rolloutLab) view() reconciler.View {
	view := l.store.View()
	record, _ := view.Stack("shop")
	return reconciler.View{
		Record: record, Accepted: l.contents[record.Accepted.Content], Healthy: l.contents[record.Healthy.Content],
		Tasks: view.Tasks("shop"), Nodes: l.placer.Nodes(), Chance: l.random.Uint64(),
	}
}

// settle runs the stack until nothing is left to do.
func (l *rolloutLab) settle() {
	for range 2000 {
		stackView := l.view()
		if stackView.Record.Rollout.ID > 5 { // it is being retried in vain
			break
		}
		stackView.Crowded = l.placer.NoRoomBeside(l.store.View(), stackView)
		decide := store.Decide{Decision: reconciler.Advance(stackView, l.now)}
		askAt := decide.Decision.AskAt
		l.placer.Assign(l.store.View(), stackView, &decide)
		if !decide.Decision.Empty() {
			l.propose(store.Command{At: l.now, Decide: &decide})
		}
		switch {
		case l.report() || !decide.Decision.Empty():
		case askAt.IsZero():
			return
		default:
			l.now = askAt
		}
	}
	l.Fatalf("the stack does not settle: %s\n%s", l.view().Record.History[0].Why, l.describe(l.view().Accepted.Services[0]))
}

// report lets some agents do what they were asked, and reports whether any had something to do.
func (l *rolloutLab) report() bool {
	var due []store.TaskReport
	for _, task := range l.store.View().Tasks("shop") {
		status := swarm.TaskStatus{State: swarm.TaskPrepared, Drained: task.Desired == swarm.DesiredDrain}
		switch {
		case !holds(&task):
			continue
		case task.Desired >= swarm.DesiredStop:
			status.State = swarm.TaskStopped
		case task.Desired >= swarm.DesiredRun:
			status.State = swarm.TaskHealthy
			if task.Status.State < swarm.TaskHealthy && l.fails != nil && l.fails(task) != 0 {
				status = swarm.TaskStatus{State: l.fails(task), Cause: swarm.CauseContent}
			}
		}
		if status.State > task.Status.State || status.Drained && !task.Status.Drained {
			due = append(due, store.TaskReport{Task: task.ID, Status: status})
		}
	}
	if len(due) == 0 {
		return false
	}
	l.random.Shuffle(len(due), func(i, j int) { due[i], due[j] = due[j], due[i] })
	l.propose(store.Command{At: l.now, ReportStatus: &store.ReportStatus{Tasks: due[:1+l.random.IntN(len(due))]}})
	return true
}

// places returns the node of each healthy replica.
func (l *rolloutLab) places() map[string]swarm.NodeID {
	places := make(map[string]swarm.NodeID)
	for _, task := range l.store.View().Tasks("shop") {
		if stays(&task) && task.Status.State == swarm.TaskHealthy {
			places[swarm.SlotName(task.Service.Name(), task.Slot)] = task.Node
		}
	}
	return places
}

// crowding returns the number of pairs of replicas that share a zone and that share a node, with the
// measure that matters more to the service first.
func (l *rolloutLab) crowding(service swarm.Service) []int {
	var zones, nodes int
	places := slices.Collect(maps.Values(l.places()))
	for i, a := range places {
		for _, b := range places[:i] {
			x, _ := l.store.View().Node(a)
			y, _ := l.store.View().Node(b)
			zones, nodes = zones+number(x.Labels["zone"] == y.Labels["zone"]), nodes+number(a == b)
		}
	}
	switch {
	case service.Quorum != "":
		return []int{nodes, zones}
	case len(service.Spread) > 0:
		return []int{zones, nodes}
	}
	return []int{nodes}
}

// describe lists what a failure can be understood from.
func (l *rolloutLab) describe(service swarm.Service) string {
	text := fmt.Sprintf("update %+v\nrollback %+v\nspread %v", service.Update, service.Rollback, service.Spread)
	for _, node := range l.placer.Nodes() {
		text += fmt.Sprintf("\n%s: zone %s, room for %d", node.ID, node.Labels["zone"], node.Description.Resources.Memory)
	}
	tasks := l.store.View().Tasks("shop")
	slices.SortStableFunc(tasks, func(a, b swarm.Task) int { return a.Created.Compare(b.Created) })
	for _, task := range tasks {
		text += fmt.Sprintf("\n%s %s on %s: %s %s", task.ID, task.Spec, task.Node, task.Status.State, task.NoRoom)
	}
	return text
}

// drawServices returns one service with several replicas, or a quorum group of several services.
func (l *rolloutLab) drawServices(replicas int) []swarm.Service {
	policy := func() swarm.RolloutPolicy {
		order := []swarm.Order{swarm.StartFirst, swarm.StartFirst, swarm.StopFirst}[l.random.IntN(3)]
		return swarm.RolloutPolicy{Order: order, Parallelism: l.random.IntN(4), Monitor: time.Second, OnFailure: swarm.FailureRollback}
	}
	service := swarm.Service{
		Name: "web", Mode: swarm.Replicated, Replicas: replicas, Update: policy(), Rollback: policy(),
		Reservations: swarm.Resources{Memory: 1}, Spread: [][]string{nil, {"node.labels.zone"}}[l.random.IntN(2)],
	}
	if l.random.IntN(4) > 0 {
		service.Canary = []swarm.Canary{{}, {}, {Weight: 10, Duration: time.Minute}}[l.random.IntN(3)]
		return []swarm.Service{service}
	}
	var members []swarm.Service
	for i := range replicas {
		service.Name, service.Replicas, service.Quorum = fmt.Sprint("member", i), 1, "db"
		members = append(members, service)
	}
	return members
}

func TestSpreadIsNeverWorseAfterAnUpdate(t *testing.T) {
	for seed := range *spreadSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			l := newRolloutLab(t, seed)
			room := int64(0)
			join := func() {
				memory := []int64{1, 2, 100, 100}[l.random.IntN(4)]
				l.join(swarm.NodeID(fmt.Sprint("n", len(l.placer.Nodes())+1)), fmt.Sprint(l.random.IntN(3)), memory)
				room += memory
			}
			replicas := 2 + l.random.IntN(4)
			for range 1 + l.random.IntN(4) {
				join()
			}
			for room < int64(replicas) {
				join()
			}
			services := l.drawServices(replicas)
			l.commit("v0", services)
			l.settle()

			for round := 1; round <= 3; round++ {
				if l.random.IntN(3) == 0 {
					join()
				}
				before, crowding := l.places(), l.crowding(services[0])
				what := l.update(swarm.Digest(fmt.Sprint("v", round)), services)
				if after := l.places(); len(after) != replicas || slices.Compare(l.crowding(services[0]), crowding) > 0 {
					t.Fatalf("%s: the replicas were on %v and are on %v\n%s", what, before, after, l.describe(services[0]))
				}
			}
		})
	}
}

// update performs one random kind of update, and names it.
func (l *rolloutLab) update(spec swarm.Digest, services []swarm.Service) string {
	defer func() { l.fails = nil }()
	switch l.random.IntN(4) {
	case 0:
		l.propose(store.Command{Operate: &store.Operate{Stack: "shop", Restart: []string{services[0].Name}}})
		l.settle()
		return "restart"
	case 1:
		last := services[len(services)-1]
		state := []swarm.TaskState{swarm.TaskFailed, swarm.TaskRejected}[l.random.IntN(2)]
		l.fails = func(task swarm.Task) swarm.TaskState {
			return state * swarm.TaskState(number(task.Spec == spec && task.Service.Name() == last.Name && task.Slot == last.Replicas))
		}
		l.commit(spec, services)
		l.settle()
		return "failed update"
	}
	l.commit(spec, services)
	l.settle()
	return "update"
}

func TestPlanShowsTheNodesOfTheRollout(t *testing.T) {
	for seed := range *spreadSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			l := newRolloutLab(t, seed)
			l.join("n1", "a", 100)
			l.join("n2", "b", 1+l.random.Int64N(3))
			services := l.drawServices(2 + l.random.IntN(4))
			l.commit("v1", services)
			l.settle()
			for i := range l.random.IntN(3) {
				l.join(swarm.NodeID(fmt.Sprint("n", 3+i)), fmt.Sprint(l.random.IntN(2)), 100)
			}

			l.commit("v2", services)
			plan := reconciler.Diff(l.view())
			l.placer.PlacePlan(l.store.View(), l.view(), &plan)
			planned := make(map[string]swarm.NodeID)
			for _, step := range plan.Steps {
				if step.Verb == swarm.Replace {
					planned[swarm.SlotName(step.Service, step.Slot)] = step.Node
				}
			}
			if l.settle(); !maps.Equal(l.places(), planned) {
				t.Errorf("planned %v, got %v\n%s", planned, l.places(), l.describe(services[0]))
			}
		})
	}
}

func TestLookAlikesAreSpreadWhateverTheLoad(t *testing.T) {
	l := newRolloutLab(t, 1)
	l.join("n1", "a", 100)
	l.join("n2", "a", 100)
	l.join("n3", "b", 100)
	var members []swarm.Service
	for _, name := range []string{"mongo1", "mongo2", "mongo3"} {
		members = append(members, swarm.Service{Name: name, Mode: swarm.Replicated, Replicas: 1, Task: swarm.TaskSpec{
			Image: "mongo", Command: []string{"--replSet", "rs0"}, Mounts: []swarm.Mount{{Kind: swarm.MountVolume, Source: name, Target: "/data"}},
		}})
	}
	l.commit("v1", append([]swarm.Service{{Name: "busy", Mode: swarm.Replicated, Replicas: 3, Constraints: []string{"node.id==n3"}}}, members...))
	l.settle()
	if places := l.places(); places["mongo1.1"] != "n1" || places["mongo2.1"] != "n3" || places["mongo3.1"] != "n2" {
		t.Errorf("the replicas are on %v", places)
	}
}
