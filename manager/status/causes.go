package status

import (
	"cmp"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// The functions in this file return the ID of the problem that explains another one, or "". When in doubt they
// return "", because a consequence gets no alert of its own.

// lostNodeCause returns the ID of the problem about a node that is down, or "" if the node is up or gone.
func (s Snapshot) lostNodeCause(id swarm.NodeID) string {
	switch node := s.node(id); {
	case node.State != swarm.NodeDown:
		return ""
	case node.Availability == swarm.NodeDrained:
		return problemID(codeNodeOff, s.Hostname(id))
	}
	return problemID(codeNodeDown, s.Hostname(id))
}

// lostVolumeCause blames a volume's node if it is down, and the volume if the node has left the cluster.
func (s Snapshot) lostVolumeCause(v swarm.KeptVolume) string {
	if v.Node != "" && s.node(v.Node).ID == "" {
		return problemID(codeVolumeUnavailable, s.shown(v.ID))
	}
	return s.lostNodeCause(v.Node)
}

// outageCause explains why a stack lacks replicas, if every service that lacks some has an explanation. The
// crashes argument holds the stack's crashProblems.
func (s Snapshot) outageCause(r swarm.StackRecord, stack Stack, crashes []Problem) (cause string) {
	content, _ := s.ContentOf(Target(r))
	for i, shown := range stack.Services {
		if !lacksReplicas(shown) {
			continue
		}
		own := s.serviceCause(r, content, content.Services[i], 0)
		if at := slices.IndexFunc(crashes, func(p Problem) bool { return p.Subject == shown.ID }); own == "" && at >= 0 {
			own = problemID(crashes[at].Code, shown.ID)
		}
		if own == "" {
			return ""
		}
		cause = cmp.Or(cause, own)
	}
	return cause
}

// serviceCause explains why a service lacks replicas: by their nodes, by its volumes or by its dependencies.
func (s Snapshot) serviceCause(r swarm.StackRecord, content *swarm.Stack, service swarm.Service, depth int) string {
	if s.count(r, service, s.Tasks[r.Name]).runtime() == RuntimeHealthy {
		return ""
	}
	var causes []string
	for _, history := range byReplica(s.Tasks[r.Name], swarm.NewServiceID(r.Name, service.Name)) {
		causes = append(causes, s.replicaCause(history))
	}
	slices.Sort(causes)
	ids := namedVolumes(r.Name, service, false)
	for _, v := range s.Volumes {
		switch {
		case !v.Current() || !slices.Contains(ids, v.ID):
		case v.Fault != "":
			causes = append(causes, problemID(codeVolumeFaulty, s.shown(v.ID)))
		default:
			causes = append(causes, s.lostVolumeCause(v))
		}
	}
	if cause := cmp.Or(cmp.Or(causes...), s.awaitedCause(r, ids)); cause != "" {
		return cause
	}
	return s.dependencyCause(r, content, service, depth)
}

// dependencyCause explains the failure of a service by one that it depends on.
func (s Snapshot) dependencyCause(r swarm.StackRecord, content *swarm.Stack, service swarm.Service, depth int) string {
	for _, dependency := range service.DependsOn {
		if other, ok := content.Service(dependency.Service); ok && depth < maxDependencyDepth {
			if cause := s.serviceCause(r, content, other, depth+1); cause != "" {
				return cause
			}
		}
	}
	return ""
}

const maxDependencyDepth = 3

// replicaCause blames the node that a replica last ran on, unless a later task has served or failed elsewhere.
func (s Snapshot) replicaCause(history []swarm.Task) string {
	for _, task := range slices.Backward(history) {
		if s.lacksDirectory(task) {
			return s.directoryCause(task)
		}
		if s.awaitsDirectory(task) {
			return problemID(codeHostDirectoryMissing, string(task.Service.Stack()))
		}
		if cause := s.lostNodeCause(task.Node); cause != "" && !endedByItself(task) {
			return cause
		}
		if !task.Status.Healthy.IsZero() || endedByItself(task) {
			break
		}
	}
	return ""
}

// membersCause explains why the given members of a quorum group are missing.
func (s Snapshot) membersCause(missing []swarm.Replica) (cause string) {
	for _, member := range missing {
		own := s.replicaCause(byReplica(s.Tasks[member.Service.Stack()], member.Service)[member])
		if own == "" {
			return ""
		}
		cause = cmp.Or(cause, own)
	}
	return cause
}

// dataCause blames the node that has the volume, the copy or the image that a check is about.
func (s Snapshot) dataCause(c DataCheck) (cause string) {
	switch c.Kind {
	case CheckBackup, CheckBackupSchedule, CheckContinuous:
		return s.lostVolumeCause(s.currentVolume(c.Volume))
	case CheckBackupLocation:
		newest, _ := completed(s.copiesOf(c.Volume)).Newest()
		return s.lostNodeCause(newest.Node)
	case CheckStandby:
		return s.lostNodeCause(s.currentVolume(c.Volume).Standby.Node)
	case CheckImage:
		for _, image := range s.Images {
			for _, node := range image.Nodes {
				if cause == "" && image.Name() == c.Image {
					cause = s.lostNodeCause(node)
				}
			}
		}
	}
	return cause
}
