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
	Meaning: "A service's data is in a host directory on a node that is down.",
	Remedy:  "Bring the node back, copy the files to another node, or give them up with `gitswarm volume abandon PATH`.",
})

var codeHostDirectoryAbandoned = define(Definition{
	Code: "host-directory-abandoned", Kind: "WAIT", Severity: Warning,
	Meaning: "A service could start only on older files in a host directory, which were abandoned.",
	Remedy:  "Make another node available, or go back to those files with `gitswarm volume adopt PATH --node NODE`.",
})

// thenRename ends the advice to copy files into a host directory. A service starts as soon as there is one file.
const thenRename = ", and rename the finished copy to that path; the service then starts by itself"

// lostDirectoryProblems reports the services that other nodes refuse to start, because their files are in a host
// directory on a node that is down, and those that have only abandoned files left.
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
			if wanted && !slices.ContainsFunc(s.Tasks[r.Name], superseded) {
				found = append(found, s.lostDirectoryProblem(service, refused[id]))
			}
		}
	}
	return found
}

// lacksDirectory reports whether a task could not start away from the node that has its host directories, which is down.
func (s Snapshot) lacksDirectory(t swarm.Task) bool {
	refused := !t.Status.State.Live() && t.Status.Cause == swarm.CauseEnvironment && t.Status.Started.IsZero()
	awayFromData := t.DataNode != "" && t.Node != t.DataNode
	return awayFromData && (refused || isUnplaced(t)) && s.NodeState(t.DataNode) == swarm.NodeDown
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
	home, options := s.node(task.DataNode), s.adoptOptions(service, task)
	gaveUp := s.HostDirectories.To(service.DataDirectories()...).AbandonedOn(home.ID)
	awaitsData := home.ID != "" && home.Availability != swarm.NodeDrained && !gaveUp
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

func (s Snapshot) lostDirectoryProblem(service swarm.Service, task swarm.Task) Problem {
	var paths, commands []string
	for _, mount := range service.DataDirectories() {
		paths = append(paths, hostdir.Path(mount))
		commands = append(commands, fmt.Sprintf("gitswarm volume abandon %s --node %s", shellwords.Quote(hostdir.Path(mount)), s.nodeArgument(task.DataNode)))
	}
	where := cmp.Or(strings.Join(paths, " and "), "a host directory")
	return Problem{
		Code: codeHostDirectoryUnavailable, Subject: string(task.Service.Stack()), Service: task.Service,
		Text:  fmt.Sprintf("%s cannot start: its data is in %s on %s", service.Name, where, s.describeLost(task.DataNode)),
		Since: s.node(task.DataNode).Since, Cause: s.lostNodeCause(task.DataNode),
		Advice: &Advice{slices.Concat(
			s.waitOptions(task.DataNode),
			[]Option{{Kind: "restore", Text: "Copy your own backup of the files to another node" + thenRename}},
			s.adoptOptions(service, task),
			[]Option{newOption("release", "As a last resort, start with an EMPTY directory", commandOnly(strings.Join(commands, " && ")))},
		)},
	}
}

// HostDirectoryWarnings lists the host directories with data that the cluster forgets when their node is removed.
func (s Snapshot) HostDirectoryWarnings(node swarm.NodeID, claims hostdir.Claims) (warnings []string) {
	for _, c := range claims.Where(func(c hostdir.Claim) bool { return c.Node == node && c.HasData() }) {
		warnings = append(warnings, fmt.Sprintf("the files of %s were in %s on %s; on another node, it starts without them",
			c.Service, c.Path, s.Hostname(node)))
	}
	return slices.Compact(slices.Sorted(slices.Values(warnings)))
}
