package status

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/internal/util/shellwords"
	"github.com/gitswarm/gitswarm/swarm"
)

var codeHostDirectoryUnavailable = define(Definition{
	Code: "host-directory-unavailable", Kind: "DOWN", Severity: Critical,
	Meaning: "A service's data is in a host directory on a node that is down, drained or removed, or that its constraints exclude.",
	Remedy:  "Bring the node back or activate it, copy the files to another node, or give them up with `gitswarm volume abandon PATH`.",
})

var codeHostDirectoryAbandoned = define(Definition{
	Code: "host-directory-abandoned", Kind: "WAIT", Severity: Warning,
	Meaning: "A service could start only on older files in a host directory, which were abandoned.",
	Remedy:  "Make another node available, or go back to those files with `gitswarm volume adopt PATH --node NODE`.",
})

// thenRename ends the advice to copy files into a host directory. A service starts as soon as there is one file.
const thenRename = ", and rename the finished copy to that path; the service then starts by itself"

// lostDirectoryProblems reports the services that other nodes refuse to start, because their files are in a host
// directory on a node that cannot run them, and those that have only abandoned files left.
func (s Snapshot) lostDirectoryProblems() (found []Problem) {
	for _, r := range s.examined() {
		refused := map[swarm.ServiceID]swarm.Task{}
		for _, t := range s.Tasks[r.Name] {
			if problem, waits := s.abandonedDirectoryProblem(r, t); waits {
				found = append(found, problem)
			} else if s.lacksDirectory(t) && !t.Created.Before(refused[t.Service].Created) {
				refused[t.Service] = t
			}
		}
		for _, id := range slices.Sorted(maps.Keys(refused)) {
			content, _ := s.ContentOf(Target(r))
			service, _ := content.Service(id.Name())
			replicas, _ := r.ReplicasOf(&service)
			superseded := func(t swarm.Task) bool {
				gotPast := t.DataNode != refused[id].DataNode || !t.Status.Started.IsZero()
				isLaterReplica := t.Service == id && t.Run == nil && t.Created.After(refused[id].Created)
				return isLaterReplica && gotPast
			}
			wanted := replicas > 0 && !r.IsStopped() && !r.Removing
			if wanted && !s.servesAtHome(refused[id]) && !slices.ContainsFunc(s.Tasks[r.Name], superseded) {
				found = append(found, s.lostDirectoryProblem(content, service, refused[id]))
			}
		}
	}
	return found
}

// lacksDirectory reports whether a task could not start away from the node that has its host directories, which
// cannot run it.
func (s Snapshot) lacksDirectory(t swarm.Task) bool {
	refused := !t.Status.State.Live() && t.Status.Cause == swarm.CauseEnvironment && t.Status.Started.IsZero()
	awayFromData := t.DataNode != "" && t.Node != t.DataNode && t.Run == nil
	if !awayFromData || !refused && !isUnplaced(t) {
		return false
	}
	obstacle, _ := s.directoryObstacle(t)
	return obstacle != ""
}

// servesAtHome reports whether an earlier task of a replica still runs on its data, as during a rollout that
// cannot place the next one.
func (s Snapshot) servesAtHome(next swarm.Task) bool {
	return s.NodeState(next.DataNode) == swarm.NodeReady && slices.ContainsFunc(s.Tasks[next.Service.Stack()], func(t swarm.Task) bool {
		return t.Replica() == next.Replica() && t.Node == next.DataNode && t.Status.State == swarm.TaskHealthy && t.Desired == swarm.DesiredRun
	})
}

// directoryObstacle describes the node of a task's host directories if it cannot run the task, and returns the ways
// to change that.
func (s Snapshot) directoryObstacle(t swarm.Task) (string, []Option) {
	home, name := s.node(t.DataNode), s.Hostname(t.DataNode)
	switch service := s.wantedService(t.Service); {
	case home.ID == "" || home.State == swarm.NodeDown:
		return s.describeLost(t.DataNode), s.waitOptions(t.DataNode)
	case home.Availability != swarm.NodeActive:
		activate := commandOnly("gitswarm node activate " + s.nodeArgument(home.ID))
		return name + ", which is " + string(home.Availability), []Option{newOption("wait", "Put "+name+" back into service: no data is lost", activate)}
	case !service.Fits(&home):
		return name + ", which its constraints exclude", []Option{{Kind: "wait", Text: "Change the constraints or the labels so that " + name + " fits: no data is lost"}}
	}
	return "", nil
}

// wantedService returns a service of the revision that its stack should run.
func (s Snapshot) wantedService(id swarm.ServiceID) (service swarm.Service) {
	if at := slices.IndexFunc(s.Stacks, func(r swarm.StackRecord) bool { return r.Name == id.Stack() }); at >= 0 {
		content, _ := s.ContentOf(Target(s.Stacks[at]))
		service, _ = content.Service(id.Name())
	}
	return service
}

// directoryCause explains a task for which lacksDirectory is true.
func (s Snapshot) directoryCause(t swarm.Task) string {
	return cmp.Or(s.lostNodeCause(t.DataNode), problemID(codeHostDirectoryUnavailable, string(t.Service.Stack())))
}

func isUnplaced(t swarm.Task) bool {
	return t.Status.State.Live() && t.Node == "" && t.Status.Message != ""
}

// abandonedDirectoryProblem reports a task that waits for no data, and could run on a node but for its abandoned files.
func (s Snapshot) abandonedDirectoryProblem(r swarm.StackRecord, task swarm.Task) (Problem, bool) {
	if !isUnplaced(task) || task.Run != nil {
		return Problem{}, false
	}
	content, _ := s.ContentOf(Target(r))
	service, _ := content.Service(task.Service.Name())
	options := s.adoptOptions(service, task)
	gaveUp := s.HostDirectories.To(hostdir.Data(&service)...).AbandonedOn(task.DataNode)
	awaitsData := task.DataNode != "" && !gaveUp
	if awaitsData || len(options) == 0 {
		return Problem{}, false
	}
	return Problem{
		Code: codeHostDirectoryAbandoned, Subject: string(r.Name), Service: task.Service, Since: task.Created,
		Text:   service.Name + " waits for a node: the only ones that could take it have older files, which were abandoned",
		Advice: &Advice{append([]Option{{Kind: "wait", Text: "Add, activate or bring back another node"}}, options...)},
	}, true
}

// adoptOptions returns a way back to the abandoned files of each node that could run a task.
func (s Snapshot) adoptOptions(service swarm.Service, task swarm.Task) (options []Option) {
	superseded := s.HostDirectories.Superseded(&service, task.Slot)
	for _, node := range s.Nodes {
		var commands []string
		for _, c := range superseded.Where(func(c hostdir.Claim) bool { return c.Node == node.ID }) {
			commands = append(commands, fmt.Sprintf("gitswarm volume adopt %s --node %s --stack %s",
				shellwords.Quote(c.Path), s.nodeArgument(node.ID), task.Service.Stack()))
		}
		takesTasks := node.State == swarm.NodeReady && node.Availability == swarm.NodeActive
		if len(commands) > 0 && takesTasks && service.Fits(&node) {
			text := "Go back to the OLDER files that were abandoned on " + s.Hostname(node.ID)
			command := strings.Join(slices.Compact(slices.Sorted(slices.Values(commands))), " && ")
			options = append(options, newOption("adopt", text, commandOnly(command)))
		}
	}
	return options
}

// awaitedDirectories returns the paths on a task's DataNode that it waits for.
func (s Snapshot) awaitedDirectories(content *swarm.Stack, service swarm.Service, task swarm.Task) (paths []string) {
	for _, c := range s.HostDirectories.Overlapping(hostdir.Needed(content, &service)...) {
		if c.Node == task.DataNode && !c.Released && (c.Service.Stack() == task.Service.Stack() || len(hostdir.Claims{c}.To(hostdir.Data(&service)...)) > 0) {
			paths = append(paths, c.Path)
		}
	}
	for _, mount := range hostdir.Data(&service) {
		if !s.HostDirectories.To(mount).AbandonedOn(task.DataNode) {
			paths = append(paths, hostdir.Path(mount))
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(paths)))
}

func (s Snapshot) lostDirectoryProblem(content *swarm.Stack, service swarm.Service, task swarm.Task) Problem {
	var commands []string
	paths := s.awaitedDirectories(content, service, task)
	for _, dir := range paths {
		commands = append(commands, fmt.Sprintf("gitswarm volume abandon %s --node %s", shellwords.Quote(dir), s.nodeArgument(task.DataNode)))
	}
	obstacle, remedies := s.directoryObstacle(task)
	if !s.there(task.DataNode) { // otherwise a restore would go to that node, which cannot run the service
		remedies = append(remedies, s.directoryRestores(task.Service.Stack(), task.DataNode, paths...)...)
	}
	where := cmp.Or(strings.Join(paths, " and "), "a host directory")
	return Problem{
		Code: codeHostDirectoryUnavailable, Subject: string(task.Service.Stack()), Service: task.Service,
		Text:  fmt.Sprintf("%s cannot start: its data is in %s on %s", service.Name, where, obstacle),
		Since: s.node(task.DataNode).Since, Cause: s.lostNodeCause(task.DataNode),
		Advice: &Advice{slices.Concat(
			remedies,
			[]Option{{Kind: "restore", Text: "Copy your own backup of the files to another node" + thenRename}},
			s.adoptOptions(service, task),
			[]Option{newOption("release", "As a last resort, start with an EMPTY directory", commandOnly(strings.Join(commands, " && ")))},
		)},
	}
}

// HostDirectoryWarnings lists the host directories with data that become unavailable when their node is removed.
func (s Snapshot) HostDirectoryWarnings(node swarm.NodeID, claims hostdir.Claims) (warnings []string) {
	for _, c := range claims.Where(func(c hostdir.Claim) bool { return c.Node == node && c.HasData() }) {
		effect := "on another node, it starts without them"
		if c.Role.Data {
			effect = fmt.Sprintf("it waits until they are restored or copied to another node, or until `gitswarm volume abandon %s --node %s`",
				shellwords.Quote(c.Path), node)
		}
		warnings = append(warnings, fmt.Sprintf("the files of %s were in %s on %s; %s", c.Service, c.Path, s.Hostname(node), effect))
	}
	return slices.Compact(slices.Sorted(slices.Values(warnings)))
}
