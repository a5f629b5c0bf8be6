package backup

import (
	"cmp"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/boolean"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	defaultSyncInterval = time.Minute

	standbyKey = "x-gitswarm.standby"
)

// ReadStandby parses the standby and failover keys of a service's x-gitswarm mapping. It returns
// nil if the service has no standby copy, and calls refuse for each invalid key.
func ReadStandby(keys map[string]any, refuse func(key, format string, args ...any)) *swarm.StandbyPolicy {
	r := parser{keys, refuse}
	standby, ok := r.mapping("standby")
	if !ok {
		switch text := r.text("standby"); {
		case boolean.IsTrue(text):
		case text == "", boolean.IsFalse(text):
			if r.enabled("failover") {
				refuse("failover", "requires a standby copy to start the service from; add standby: {interval: 1m}")
			}
			return nil
		default:
			refuse("standby", "must be true, false or a mapping, such as {interval: 1m}")
			return nil
		}
	}
	policy := &swarm.StandbyPolicy{
		Interval: cmp.Or(standby.duration("interval", time.Second), defaultSyncInterval),
		MaxPause: standby.duration("max_pause", 10*time.Millisecond),
	}
	if keys["failover"] != nil && standby.keys["failover"] != nil {
		refuse("failover", "is also set in standby:; remove one of the two")
	}
	policy.MaxDataLoss = cmp.Or(r.maxDataLoss(policy.Interval), standby.maxDataLoss(policy.Interval))
	return policy
}

// maxDataLoss parses the failover key. It returns 0 if the key is not set.
func (r parser) maxDataLoss(interval time.Duration) time.Duration {
	if !r.enabled("failover") {
		return 0
	}
	failover, _ := r.mapping("failover")
	if value := failover.keys["max_data_loss"]; value == nil || value == "" {
		r.refuse("failover", "must state how much data a failover may lose, as in {max_data_loss: 5m}")
		return 0
	}
	loss := failover.duration("max_data_loss", time.Second)
	// The service can write until its lease ends, which is after the last sync.
	if limit := interval + swarm.LeaseDuration; loss != 0 && loss <= limit {
		failover.refuse("max_data_loss", "%s would often prevent a failover, which can lose the standby interval plus the %s that it takes to stop the service; use more than %s, or lower the interval",
			loss, swarm.LeaseDuration, limit)
	}
	return loss
}

// ApplyStandby validates the standby policies of a stack against its services and volumes, and
// sets TaskSpec.Leased on every service that writes to a volume with automatic failover.
func ApplyStandby(stack *swarm.Stack, refuse, warn func(service, key, format string, args ...any)) {
	owners := make(map[string]string) // by volume: the service whose policy covers it
	for _, service := range stack.Services {
		if service.Standby == nil {
			continue
		}
		if problem := standbyProblem(service); problem != "" {
			refuse(service.Name, standbyKey, "%s", problem)
			continue
		}
		for _, volume := range writableVolumes(service.Task.Mounts) {
			if other, taken := owners[volume]; taken {
				refuse(service.Name, standbyKey, "service %s already keeps a standby copy of volume %s; remove one of the two", other, volume)
				continue
			}
			owners[volume] = service.Name
			fence(stack, service, volume, refuse)
		}
		for _, mount := range service.Task.Mounts {
			one := swarm.Service{Task: swarm.TaskSpec{Mounts: []swarm.Mount{mount}}}
			if _, data := one.WritesAlone(); data && mount.Kind == swarm.MountBind {
				warn(service.Name, standbyKey, "host directory %s is not part of the standby copy; use a named volume for data that must survive a failover", mount.Source)
			}
		}
	}
}

// standbyProblem returns why a service cannot have a standby copy, or "" if it can.
func standbyProblem(service swarm.Service) string {
	switch {
	case service.Mode != swarm.Replicated || service.Schedule.Line != "":
		return "requires a long-running service with one replica; use backup: for jobs, cron jobs and global services"
	case service.Replicas > 1:
		return "requires a service with one replica; set deploy.replicas to 1, or use the application's own replication"
	case len(writableVolumes(service.Task.Mounts)) == 0:
		return "the service has no writable volume on its node to copy; mount a named volume without driver_opts"
	}
	return ""
}

// fence checks the writers of one of the owner's volumes, and leases them if failover is automatic.
func fence(stack *swarm.Stack, owner swarm.Service, volume string, refuse func(service, key, format string, args ...any)) {
	automatic := owner.Standby.MaxDataLoss > 0
	if automatic && slices.ContainsFunc(stack.Volumes, func(v swarm.Volume) bool { return v.Name == volume && v.External }) {
		refuse(owner.Name, standbyKey, "volume %s is external, so automatic failover cannot stop its writers in other stacks; declare the volume in this stack, or remove failover:", volume)
	}
	for i := range stack.Services {
		writer := &stack.Services[i]
		if !slices.Contains(writableVolumes(writer.Task.Mounts), volume) {
			continue
		}
		if writer.Mode.PerNode() {
			refuse(owner.Name, standbyKey, "service %s writes to volume %s on every node, so no node is free to hold the copy; give it a volume of its own", writer.Name, volume)
		}
		writer.Task.Leased = writer.Task.Leased || automatic
	}
}
