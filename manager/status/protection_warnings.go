package status

import (
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// minManagersForFailover is the smallest number of managers that keeps its quorum when one is lost.
const minManagersForFailover = 3

// ProtectionWarnings warns about backup and standby settings that cannot work in this cluster.
func (s Snapshot) ProtectionWarnings(stack *swarm.Stack) []swarm.Finding {
	var found []swarm.Finding
	for _, service := range stack.Services {
		if policy := service.Backup; policy != nil {
			hasDefault := slices.ContainsFunc(s.BackupTargets, func(t swarm.BackupTarget) bool { return t.Default })
			switch {
			case policy.Target != "" && policy.Target != swarm.NoBackupTarget && !s.hasTarget(policy.Target):
				found = append(found, protectionWarning(service, "backup", "backup target %s does not exist, so no backup would leave the cluster. Run `%s`", policy.Target, addTarget.command))
			case policy.Continuous > 0 && !s.canUpload(*policy):
				found = append(found, protectionWarning(service, "backup", "continuous backups need a backup target that can be written to, so none would be made. Run `%s`", addTarget.command))
			case policy.Incremental && policy.Target == "" && !hasDefault:
				found = append(found, protectionWarning(service, "backup", "incremental backups need a backup target, and the cluster has no default target. Run `%s`", addTarget.command))
			}
		}
		eligible := 0
		for i := range s.Nodes {
			eligible += number(service.Standby != nil && s.Nodes[i].Availability != swarm.NodeDrained && service.Fits(&s.Nodes[i]))
		}
		if service.Standby != nil && eligible < 2 {
			found = append(found, protectionWarning(service, "standby", "no second node can run %s, so it would have no standby copy. Add a node or relax its placement constraints", service.Name))
		}
	}
	return append(found, s.failoverWarnings(stack)...)
}

// failoverWarnings warns about automatic failover in a cluster that cannot lose a manager.
func (s Snapshot) failoverWarnings(stack *swarm.Stack) (found []swarm.Finding) {
	for _, service := range stack.Services {
		if service.Standby == nil || service.Standby.MaxDataLoss == 0 {
			continue
		}
		managers := 0
		for i := range s.Nodes {
			managers += number(s.Nodes[i].Role == swarm.RoleManager)
		}
		if managers < minManagersForFailover {
			found = append(found, protectionWarning(service, "failover",
				"automatic failover needs %d managers, and the cluster has %d: %s would stop whenever a manager is down. Run `gitswarm node promote`",
				minManagersForFailover, managers, service.Name))
		}
	}
	return found
}

func protectionWarning(service swarm.Service, key, format string, args ...any) swarm.Finding {
	return swarm.Finding{
		Rule: "services." + service.Name + ".x-gitswarm." + key, Class: swarm.Warned, Service: service.Name, Text: fmt.Sprintf(format, args...),
	}
}
