package status

import (
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// State is the replicated state of the cluster at one Raft index. *store.View implements it.
type State interface {
	Index() uint64
	Cluster() (swarm.Cluster, bool)
	Sources() []swarm.Source
	Stacks() []swarm.StackRecord
	Tasks(swarm.StackName) []swarm.Task
	Nodes() []swarm.Node
	Networks() []swarm.AllocatedNetwork
	Endpoints() []swarm.Endpoint
	Volumes() []swarm.KeptVolume
	VolumeNames() []swarm.VolumeName
	Backups() []swarm.Backup
	Restores() []swarm.Restore
	BackupTargets() []swarm.BackupTarget
	StateBackups() []swarm.StateBackup
	ClusterImages() []swarm.ClusterImage
	Build(id string) (swarm.Build, bool)
}

// Read returns a snapshot of everything that is replicated, with the tasks of the given stacks, or of all stacks
// if none are given. The control API adds what only the leader knows, such as the members' reachability.
func Read(state State, now time.Time, load func(swarm.Digest) (*swarm.Stack, error), stacks ...swarm.StackName) Snapshot {
	cluster, _ := state.Cluster()
	s := Snapshot{
		Now: now, Index: state.Index(), Sources: state.Sources(), Stacks: state.Stacks(), Nodes: state.Nodes(),
		Networks: state.Networks(), Endpoints: state.Endpoints(), Images: state.ClusterImages(), Build: state.Build,
		Volumes: state.Volumes(), VolumeNames: state.VolumeNames(), Backups: state.Backups(), Restores: state.Restores(),
		BackupTargets: state.BackupTargets(), StateBackups: state.StateBackups(),
		Rehearsal: cluster.Rehearsal, SupersededBy: cluster.SupersededBy, FloatingIP: cluster.FloatingIP, local: cluster.Settings.Local,
		acceptsErrors: !cluster.Settings.RollbackOnErrors, httpNodes: cluster.Settings.HTTPNodes, Grants: cluster.Settings.Grants, cluster: cluster,
		Tasks: map[swarm.StackName][]swarm.Task{}, Ports: map[swarm.ServiceID][]swarm.Port{}, IPv6: map[swarm.NetworkID]swarm.IPv6{},
		Content: func(digest swarm.Digest) (*swarm.Stack, bool) {
			stack, err := load(digest)
			return stack, err == nil && stack != nil
		},
	}
	s.abandoned, s.HostDirectories, s.Windows = abandonmentsIn(state), claimsIn(state), windowsIn(state)
	s.Volumes = s.withHostVolumes()
	if len(stacks) == 0 {
		for _, record := range s.Stacks {
			stacks = append(stacks, record.Name)
		}
	}
	for _, name := range stacks {
		s.Tasks[name] = state.Tasks(name)
	}
	for _, network := range s.Networks {
		if network.IPv6.Enabled {
			s.IPv6[network.ID] = network.IPv6
		}
	}
	for _, endpoint := range s.Endpoints {
		s.Ports[endpoint.Service] = endpoint.Ports
	}
	return s
}
