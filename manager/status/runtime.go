package status

import (
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/swarm"
)

// tally counts the replicas of a service; a global one has one for each node.
type tally struct {
	wanted  int
	floor   int // that must be healthy now: those that a rollout adds may be starting
	healthy int // or done, of a job
	current int // of the healthy ones, those that are what the stack goes to
	unseen  int // that were healthy when their nodes last answered
	message string

	unreachable string // why clients do not reach it, whatever its replicas do

	waits []string // what a wait still waits for: nothing once the service is as it must be
	final bool     // some of it will not come by itself

	probing bool // a path between nodes that its traffic needs has begun to lose probes

	unverified bool // its requests failed before it was stopped, and no node has observed them since

	stopped bool // with its stack

	restarted bool // a task replaced one that failed a moment ago
}

// ServiceOf computes what users see of a service.
func (s Snapshot) ServiceOf(r swarm.StackRecord, service swarm.Service, tasks []swarm.Task) Service {
	id := swarm.NewServiceID(r.Name, service.Name)
	count := s.count(r, service, tasks)
	_, scaled := r.ReplicasOf(&service)

	return Service{
		ID: string(id), Mode: string(service.Mode),
		Image: service.Task.Image, Manifest: string(service.Task.Manifest),
		Runtime:  count.runtime(),
		Replicas: Count{count.healthy, count.wanted},
		Current:  Count{count.current, count.wanted},
		Ports:    portNumbers(s.portsOf(id, service)...), Published: publishedPorts(s.portsOf(id, service)),
		Scaled: scaled, Message: count.message, Unreachable: count.unreachable,
		Starts: startsOf(r, service, tasks), Updates: s.imageUpdates(r, service),
	}
}

func (t tally) runtime() Runtime {
	switch {
	case t.stopped:
		return RuntimeStopped
	case t.healthy >= t.floor && t.unreachable != "":
		return RuntimeDegraded
	case t.healthy >= t.floor && (t.probing || t.unverified):
		return RuntimeUnknown
	case t.healthy >= t.floor:
		return RuntimeHealthy
	case t.healthy+t.unseen >= t.floor:
		return RuntimeUnknown
	case t.healthy == 0:
		return RuntimeDown
	}
	return RuntimeDegraded
}

// count judges every replica of a service.
func (s Snapshot) count(r swarm.StackRecord, service swarm.Service, tasks []swarm.Task) tally {
	if r.IsStopped() {
		return tally{stopped: true}
	}
	wanted := s.wantedOf(r, service, tasks)
	lines := byReplica(tasks, wanted.id)
	wantedReplicas := wanted.slots(lines)
	sum := tally{wanted: len(wantedReplicas), floor: len(wantedReplicas)}
	if wanted.rolls && r.Healthy.Content != "" {
		sum.floor = min(sum.floor, s.before(r, service))
	}

	var missing []string
	for _, replica := range wantedReplicas {
		found := wanted.judge(lines[replica])
		delete(lines, replica)
		sum.healthy += number(found.healthy)
		sum.current += number(found.healthy && found.current)
		sum.unseen += number(found.unseen && !found.healthy)
		sum.restarted = sum.restarted || found.restarted
		if found.complaint != "" {
			missing = append(missing, found.complaint)
		}
		if found.waits != "" {
			sum.waits = append(sum.waits, found.waits)
			sum.final = sum.final || found.final
		}
	}
	for _, line := range lines {
		sum.waits = append(sum.waits, s.leaving(line, graceOf(service))...)
	}
	slices.Sort(sum.waits)
	if why, final := s.unreachable(r, service); why != "" && sum.healthy > 0 {
		sum.unreachable, sum.final = why, sum.final || final && len(sum.waits) == 0
		sum.waits = append(sum.waits, why)
	} else if sum.healthy > 0 && s.mayStillFail(r, service, tasks) {
		sum.unverified = true
		sum.waits = append(sum.waits, "waiting to see whether requests to "+service.Name+" still fail")
	}
	sum.message = FirstFew(missing)
	s.evaluatePaths(&sum, r, service, tasks)
	return sum
}

func number(b bool) int {
	if b {
		return 1
	}
	return 0
}

// before is how many replicas the last healthy revision wants of a service.
func (s Snapshot) before(r swarm.StackRecord, service swarm.Service) int {
	content, _ := s.ContentOf(r.Healthy)
	old, ok := content.Service(service.Name)
	if ok && old.Mode.PerNode() {
		return len(s.Nodes)
	}
	if !ok && content != nil {
		return s.handedOver(r, content, service)
	}
	return old.Replicas
}

// handedOver returns how many replicas a new service must replace by now: those that have stopped, of a
// removed service whose volume it takes over.
func (s Snapshot) handedOver(r swarm.StackRecord, previous *swarm.Stack, service swarm.Service) (stopped int) {
	target, _ := s.ContentOf(Target(r))
	volumes := ownership.Mounted(r.Name, service.Task)
	shared := func(id swarm.VolumeID) bool { return slices.Contains(volumes, id) }
	for _, old := range previous.Services {
		if _, stays := target.Service(old.Name); stays || old.Mode.Job() || !slices.ContainsFunc(ownership.Mounted(r.Name, old.Task), shared) {
			continue
		}
		missing := old.Replicas
		for _, task := range s.Tasks[r.Name] {
			missing -= number(task.Service.Name() == old.Name && task.Run == nil && serves(task))
		}
		stopped = max(stopped, missing)
	}
	return stopped
}

// runtimeOf sums up a stack's services.
func runtimeOf(services []Service, known bool) Runtime {
	kinds := map[Runtime]int{}
	well := 0
	for _, service := range services {
		kinds[service.Runtime]++
		well += service.Replicas.Well
	}

	switch {
	case !known:
		return RuntimeUnknown
	case kinds[RuntimeHealthy] == len(services):
		return RuntimeHealthy
	case kinds[RuntimeDown] == 0 && kinds[RuntimeDegraded] == 0:
		return RuntimeUnknown
	case well == 0:
		return RuntimeDown
	}
	return RuntimeDegraded
}

// servesNothing reports whether no client gets a response from a stack, although some of its replicas are
// healthy. Clients use its routes, or else its published ports, or else any service that is not a job.
func servesNothing(services []swarm.Service, shown []Service) bool {
	for _, isEntry := range []func(swarm.Service) bool{
		func(s swarm.Service) bool { return len(s.Routes) > 0 },
		func(s swarm.Service) bool { return len(s.Ports) > 0 },
		func(s swarm.Service) bool { return !s.Mode.Job() && s.Schedule.Line == "" },
	} {
		entries, dead := 0, 0
		for i, service := range services {
			if isEntry(service) && shown[i].Replicas.Of > 0 {
				open := slices.ContainsFunc(service.Routes, func(r swarm.Route) bool { return r.Closed == "" })
				entries++
				dead += number(shown[i].Runtime == RuntimeDown || len(service.Routes) > 0 && !open && len(service.Ports) == 0)
			}
		}
		if entries > 0 {
			return dead == entries
		}
	}
	return false
}

// graceOf is how long the containers of a service may take to stop.
func graceOf(service swarm.Service) time.Duration {
	_, grace := service.Stopping.Of(service.Task)
	return grace
}
