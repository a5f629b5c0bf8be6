// Package schedules parses and validates the cron job settings of a Compose service
// (x-gitswarm.schedule). It does not run jobs.
package schedules

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/cron"
	"github.com/gitswarm/gitswarm/swarm"
)

// Written holds the parts of a Compose service that affect its schedule, and callbacks for
// findings.
type Written struct {
	Own       func(key string) string                        // returns the value of an x-gitswarm key
	Labels    map[string]string                              // container labels
	Ports     bool                                           // whether the service publishes ports
	Shares    map[string]string                              // network_mode, pid and ipc
	Scheduled func(service string) bool                      // reports whether another service has a schedule
	Refuse    func(service, key, format string, args ...any) // reports an invalid key
	Warn      func(service, key, format string, args ...any) // reports a key that has no effect
}

// Read sets the schedule of service. A scheduled service becomes a job with no replicas. With replicas: 0, it
// gets no schedule, and so runs only on request.
func Read(service *swarm.Service, from Written) {
	warnSchedulerLabels(service, from)
	for _, on := range service.DependsOn {
		if on.Condition != swarm.ServiceStarted && from.Scheduled(on.Service) {
			from.Refuse(service.Name, "depends_on", "%s is a cron job, so other services cannot wait for it", on.Service)
		}
	}
	rejectSharedNamespaces(service.Name, from)
	schedule := swarm.Schedule{
		Line: from.Own("schedule"), Zone: from.Own("time_zone"), Overlap: swarm.Overlap(cmp.Or(from.Own("concurrency"), string(swarm.OverlapForbid))),
	}
	if schedule.Line == "" {
		for _, key := range []string{"time_zone", "concurrency"} {
			if from.Own(key) != "" {
				from.Refuse(service.Name, "x-gitswarm."+key, "requires schedule:")
			}
		}
		return
	}

	if err := cron.Validate(schedule.Line, schedule.Zone); err != nil {
		from.Refuse(service.Name, "x-gitswarm.schedule", "%s", err)
	}
	if !slices.Contains([]swarm.Overlap{swarm.OverlapForbid, swarm.OverlapAllow, swarm.OverlapReplace}, schedule.Overlap) {
		from.Refuse(service.Name, "x-gitswarm.concurrency", "invalid value %q; use forbid, allow or replace", schedule.Overlap)
	}
	switch {
	case service.Mode.PerNode():
		from.Refuse(service.Name, "deploy.mode", "a service with x-gitswarm.schedule runs on one node at a time; remove mode")
	case service.Replicas > 1:
		from.Refuse(service.Name, "deploy.replicas", "a service with x-gitswarm.schedule starts one task at a time; remove replicas")
	case from.Ports:
		from.Refuse(service.Name, "ports", "a service with x-gitswarm.schedule cannot publish ports")
	}
	if service.Replicas > 0 {
		service.Schedule = schedule
	}
	service.Mode, service.Replicas = swarm.ReplicatedJob, 0
}

// rejectSharedNamespaces rejects a network, PID or IPC namespace that is shared between two
// services if either is a cron job. Only services with replicas can share namespaces.
func rejectSharedNamespaces(service string, from Written) {
	for _, key := range slices.Sorted(maps.Keys(from.Shares)) {
		owner, shared := strings.CutPrefix(from.Shares[key], "service:")
		switch {
		case !shared:
		case from.Own("schedule") != "":
			from.Refuse(service, key, "a service with x-gitswarm.schedule cannot share another service's namespace; remove %s", key)
		case from.Scheduled(owner):
			from.Refuse(service, key, "%s is a cron job, so its namespaces cannot be shared; remove %s, or use a service without x-gitswarm.schedule", owner, key)
		}
	}
}

// warnSchedulerLabels warns about swarm-cronjob and Ofelia labels, and suggests the equivalent
// x-gitswarm key.
func warnSchedulerLabels(service *swarm.Service, from Written) {
	if line := service.Labels["swarm.cronjob.schedule"]; line != "" {
		from.Warn(service.Name, "deploy.labels", "swarm.cronjob.* labels are ignored; use x-gitswarm: {schedule: %q}", line)
	}
	for _, name := range slices.Sorted(maps.Keys(from.Labels)) {
		if strings.HasPrefix(name, "ofelia.job-") && strings.HasSuffix(name, ".schedule") {
			from.Warn(service.Name, "labels", "%s is ignored; use a service with x-gitswarm: {schedule: %q}", name, from.Labels[name])
			return
		}
	}
}
