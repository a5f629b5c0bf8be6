// Package singlewriter decides which services must be the only writers of their data, and which would be a second
// one. It enforces nothing: the reconciler, admission and the nodes do.
package singlewriter

import (
	"fmt"
	"path"
	"slices"

	"github.com/gitswarm/gitswarm/internal/dbserver"
	"github.com/gitswarm/gitswarm/swarm"
)

// Required reports whether a container must wait until the previous writer of its data has stopped. A
// database server always must, regardless of its Compose file.
func Required(service *swarm.Service) bool {
	_, alone := service.WritesAlone()
	return alone || PerReplica(service) || len(dbserver.FilesOf("", service)) > 0 || writesSQLiteFile(service)
}

// writesSQLiteFile reports whether a single replica mounts a host's file that is named like an SQLite database. Two
// containers would each have their own journal for it.
func writesSQLiteFile(service *swarm.Service) bool {
	if service.Overlap || service.Replicas > 1 {
		return false
	}
	return slices.ContainsFunc(service.Task.Mounts, func(m swarm.Mount) bool {
		return m.Kind == swarm.MountBind && !m.ReadOnly && slices.Contains([]string{".db", ".sqlite", ".sqlite3"}, path.Ext(m.Source))
	})
}

// PerReplica reports whether each of a service's several replicas has data of its own: a directory for its
// slot, or a volume as a member of a quorum or as the only replica on its node. Other replicas are assumed
// to share their files.
func PerReplica(service *swarm.Service) bool {
	if service.Overlap || service.Mode != swarm.Replicated || service.Replicas <= 1 {
		return false
	}
	_, bySlot := service.WritesSlotDirectoryAlone()
	writesVolume := func(m swarm.Mount) bool { return m.Named() && !m.ReadOnly }
	return bySlot || (service.Quorum != "" || service.MaxPerNode == 1) && slices.ContainsFunc(service.Task.Mounts, writesVolume)
}

// SharesVolumes reports whether a service's replicas use one copy of each of its volumes, as they do under Compose.
func SharesVolumes(service *swarm.Service) bool {
	apart := service.Mode.PerNode() || service.Quorum != "" || service.MaxPerNode == 1
	return !apart && len(dbserver.FilesOf("", service)) == 0
}

// NeedsOwnNode reports whether two replicas of a database would open the same files if they ran on one node.
func NeedsOwnNode(service *swarm.Service) bool {
	return slices.ContainsFunc(dbserver.FilesOf("", service), func(f dbserver.Files) bool { return !f.Remote() && !f.Varies("Task") })
}

// SplitWarning returns a warning if the replicas that a service gains would start with empty data, although
// nothing indicates that the application replicates it. The service has had one replica so far.
func SplitWarning(service *swarm.Service) string {
	server, _ := dbserver.Of(service)
	isImplicit := func(m swarm.Mount) bool { return m.Implicit != 0 }
	if at := slices.IndexFunc(server.Data, isImplicit); at >= 0 && service.Quorum == "" {
		return fmt.Sprintf("each replica of %[1]s has its own anonymous volume, so new ones start with an EMPTY %[2]s and serve under the same name; "+
			"keep one replica of %[1]s unless %[3]s is set up to replicate its data", service.Name, server.Data[at].Target, server.Product)
	}
	single := *service
	single.Mode, single.Replicas = swarm.Replicated, 1
	mount, alone := single.WritesAlone()
	_, bySlot := single.WritesSlotDirectoryAlone()
	if apart := service.Mode.PerNode() || service.MaxPerNode == 1; !alone || !apart || bySlot || service.Quorum != "" {
		return ""
	}
	return fmt.Sprintf("each replica of %[1]s runs on its own node, so new ones start with an EMPTY %[2]s and serve under the same name; "+
		"keep one replica of %[1]s unless the application replicates its own data", service.Name, mount.Target)
}
