package compose

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/gitswarm/gitswarm/gitsync/compose/gpus"
	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/swarm"
)

// deploy converts the deploy: section and the older keys that are equivalent to it.
func (c *conversion) deploy(service *swarm.Service, from types.ServiceConfig) {
	deploy := from.Deploy
	if deploy == nil {
		deploy = &types.DeployConfig{}
	}
	service.Labels = labels(deploy.Labels)
	service.Mode = swarm.Mode(cmp.Or(deploy.Mode, string(swarm.Replicated)))
	service.Endpoint = swarm.EndpointMode(cmp.Or(deploy.EndpointMode, string(swarm.VIP)))
	c.oneOf(from.Name, "deploy.mode", string(service.Mode), string(swarm.Replicated), string(swarm.Global), string(swarm.ReplicatedJob), string(swarm.GlobalJob))
	c.oneOf(from.Name, "deploy.endpoint_mode", string(service.Endpoint), string(swarm.VIP), string(swarm.DNSRR))

	c.replicaCount(service, from, deploy)
	c.constraints(service, from.Name, append(platform(from.Platform), deploy.Placement.Constraints...))
	c.spread(service, from, deploy.Placement)
	c.restart(service, from, deploy.RestartPolicy)
	service.Update = c.policy(from.Name, "deploy.update_config", deploy.UpdateConfig, swarm.FailureRollback)
	service.Rollback = c.policy(from.Name, "deploy.rollback_config", deploy.RollbackConfig, swarm.FailurePause)
	if service.Update.Order == swarm.StartFirst && !c.hasKey(from.Name, "deploy.rollback_config.order") {
		service.Rollback.Order = swarm.StartFirst // otherwise another service's failure would take this one down
	}
	if service.Rollback.OnFailure == swarm.FailureRollback {
		c.warnKey(from.Name, "deploy.rollback_config.failure_action", "a rollback cannot be rolled back; using pause instead")
		service.Rollback.OnFailure = swarm.FailurePause
	}
}

func (c *conversion) replicaCount(service *swarm.Service, from types.ServiceConfig, deploy *types.DeployConfig) {
	count := deploy.Replicas
	if from.Scale != nil {
		count = from.Scale
	}
	if service.Mode.PerNode() {
		if count != nil {
			c.refuseKey(from.Name, "deploy.replicas", "replicas cannot be used with mode %s, which runs one task per node; remove one of the two", service.Mode)
		}
		return
	}
	service.Replicas = 1
	if count != nil {
		service.Replicas = *count
	}
	if service.Replicas < 0 || service.Replicas > maxReplicas {
		c.refuseKey(from.Name, "deploy.replicas", "invalid replica count %d; must be between 0 and %d", service.Replicas, maxReplicas)
	}
}

func (c *conversion) constraints(service *swarm.Service, name string, from []string) {
	for _, text := range from {
		constraint, err := swarm.ParseConstraint(plainKey(text))
		if err != nil {
			c.refuseKey(name, "deploy.placement.constraints", "%v", err)
			continue
		}
		service.Constraints = append(service.Constraints, constraint.String())
	}
	slices.Sort(service.Constraints)
	service.Constraints = slices.Compact(service.Constraints)
}

var constraintKey = lazyregexp.New(`(?i)^\s*(node|engine)\.(id|hostname|ip|role|labels|platform\.os|platform\.arch)\b`)

// plainKey writes the key of a constraint or preference in the letters that nodes
// have it in: case does not matter in Docker, but for the names of labels.
func plainKey(text string) string {
	return constraintKey.ReplaceAllStringFunc(text, strings.ToLower)
}

// spread fills in the placement preferences, and how many replicas a node may
// have.
func (c *conversion) spread(service *swarm.Service, from types.ServiceConfig, placement types.Placement) {
	for i, preference := range placement.Preferences {
		key := plainKey(preference.Spread)
		label, ok := strings.CutPrefix(key, "node.labels.")
		if !ok {
			label, ok = strings.CutPrefix(key, "engine.labels.")
		}
		if !ok || label == "" {
			c.warnKey(from.Name, fmt.Sprintf("deploy.placement.preferences[%d]", i), "%q is not a label and has no effect, so replicas are spread over all nodes; use spread: node.labels.NAME to spread by label", preference.Spread)
			continue
		}
		service.Spread = append(service.Spread, key)
	}
	service.MaxPerNode = c.count(from.Name, "deploy.placement.max_replicas_per_node", placement.MaxReplicas)
	if service.Mode.PerNode() && service.MaxPerNode > 0 {
		c.refuseKey(from.Name, "deploy.placement.max_replicas_per_node", "cannot be used with mode %s, which runs one task per node; remove one of the two", service.Mode)
	}
}

// platform returns the constraints that select a platform.
func platform(text string) (constraints []string) {
	p := swarm.ParsePlatform(text)
	if p.OS != "" {
		constraints = append(constraints, "node.platform.os=="+p.OS)
	}
	if p.Arch != "" {
		constraints = append(constraints, "node.platform.arch=="+p.Arch)
	}
	return constraints
}

// restart is deploy.restart_policy, else what restart: says, else any.
func (c *conversion) restart(service *swarm.Service, from types.ServiceConfig, policy *types.RestartPolicy) {
	restart := swarm.RestartPolicy{Condition: swarm.RestartAny, Delay: 5 * time.Second}
	if policy == nil {
		c.restartKey(&restart, from)
		restart.Implicit = from.Restart == "" && !service.Mode.Job()
	} else {
		if policy.Condition == "" && from.Restart != "" && from.Restart != "always" && from.Restart != "unless-stopped" {
			c.warnKey(from.Name, "restart", "has no effect when deploy.restart_policy is set; set condition: there instead")
		}
		switch policy.Condition {
		case string(swarm.RestartOnFailure), string(swarm.RestartNone):
			restart.Condition = swarm.RestartCondition(policy.Condition)
		}
		if policy.Delay != nil {
			restart.Delay = c.duration(from.Name, "deploy.restart_policy.delay", time.Duration(*policy.Delay))
		}
		if policy.Window != nil {
			restart.Window = c.duration(from.Name, "deploy.restart_policy.window", time.Duration(*policy.Window))
		}
		if policy.MaxAttempts != nil {
			restart.MaxAttempts = c.count(from.Name, "deploy.restart_policy.max_attempts", *policy.MaxAttempts)
		}
	}
	if service.Mode.Job() && restart.Condition == swarm.RestartAny {
		restart.Condition = swarm.RestartOnFailure // a job that completed is done
	}
	service.Restart = restart
}

func (c *conversion) restartKey(restart *swarm.RestartPolicy, from types.ServiceConfig) {
	name, attempts, limited := strings.Cut(from.Restart, ":")
	switch name {
	case "", "always", "unless-stopped":
	case "no", "none", "false":
		restart.Condition = swarm.RestartNone
	case "on-failure":
		restart.Condition = swarm.RestartOnFailure
	default:
		c.refuseKey(from.Name, "restart", "invalid value %q; use no, always, on-failure, on-failure:N or unless-stopped", from.Restart)
	}
	if limited {
		count, err := strconv.ParseUint(attempts, 10, 31)
		if err != nil || name != "on-failure" {
			c.refuseKey(from.Name, "restart", "invalid value %q; use on-failure:N", from.Restart)
		}
		restart.MaxAttempts = int(count)
	}
}

func (c *conversion) policy(service, key string, from *types.UpdateConfig, action swarm.FailureAction) swarm.RolloutPolicy {
	policy := swarm.RolloutPolicy{Parallelism: 1, OnFailure: action, Monitor: 5 * time.Second, Order: swarm.StopFirst}
	if from == nil {
		return policy
	}
	if from.Parallelism != nil {
		policy.Parallelism = c.count(service, key+".parallelism", *from.Parallelism)
	}
	if c.hasKey(service, key+".monitor") {
		policy.Monitor = c.duration(service, key+".monitor", time.Duration(from.Monitor))
	}
	policy.Delay = c.duration(service, key+".delay", time.Duration(from.Delay))
	policy.OnFailure = swarm.FailureAction(cmp.Or(from.FailureAction, string(action)))
	policy.Order = swarm.Order(cmp.Or(from.Order, string(swarm.StopFirst)))
	policy.MaxFailureRatio = decimal(from.MaxFailureRatio)

	c.oneOf(service, key+".failure_action", string(policy.OnFailure), string(swarm.FailurePause), string(swarm.FailureContinue), string(swarm.FailureRollback))
	c.oneOf(service, key+".order", string(policy.Order), string(swarm.StopFirst), string(swarm.StartFirst))
	if !(policy.MaxFailureRatio >= 0 && policy.MaxFailureRatio <= 1) {
		c.refuseKey(service, key+".max_failure_ratio", "invalid ratio %v; must be between 0 and 1", policy.MaxFailureRatio)
		policy.MaxFailureRatio = 0
	}
	return policy
}

// resources joins deploy.resources with the older keys.
func (c *conversion) resources(service *swarm.Service, from types.ServiceConfig) {
	limits, reservations := &types.Resource{}, &types.Resource{}
	if from.Deploy != nil {
		limits = cmp.Or(from.Deploy.Resources.Limits, limits)
		reservations = cmp.Or(from.Deploy.Resources.Reservations, reservations)
	}
	cpus, quota := c.nanoCPUs(from.Name, "deploy.resources.limits.cpus", cmp.Or(limits.NanoCPUs.Value(), from.CPUS)), c.quota(from)
	if cpus != 0 && quota != 0 {
		c.warnKey(from.Name, "cpu_quota", "has no effect when cpus is set, since both set the CPU limit")
	}
	service.Task.Limits = swarm.Resources{
		NanoCPUs: cmp.Or(cpus, quota),
		Memory:   c.byteSize(from.Name, "deploy.resources.limits.memory", cmp.Or(int64(limits.MemoryBytes), int64(from.MemLimit))),
		Pids:     max(0, cmp.Or(limits.Pids, from.PidsLimit)), // -1 means no limit
	}
	service.Task.MemorySwap = c.swap(from, service.Task.Limits.Memory)
	service.Task.OOMScoreAdj = int(max(-1000, min(from.OomScoreAdj, 1000)))
	service.Reservations = swarm.Resources{
		NanoCPUs: c.nanoCPUs(from.Name, "deploy.resources.reservations.cpus", reservations.NanoCPUs.Value()),
		Memory:   c.byteSize(from.Name, "deploy.resources.reservations.memory", cmp.Or(int64(reservations.MemoryBytes), int64(from.MemReservation))),
		Generic:  c.generic(from.Name, reservations.GenericResources),
	}
	short, long := requests(from.Gpus), requests(reservations.Devices)
	var named []string
	for _, device := range from.Devices {
		if gpus.IsCDI(device.Source) {
			named = append(named, device.Source)
		}
	}
	if len(named) > 0 {
		short = append(short, gpus.Request{Key: "devices", Driver: "cdi", IDs: named})
	}
	switch {
	case from.Runtime != "nvidia":
	case len(short)+len(long) == 0:
		short = []gpus.Request{{Count: swarm.AllPieces}}
	default:
		c.warnKey(from.Name, "runtime", "has no effect: another key already selects the service's GPUs")
	}
	gpus.Read(service, short, long, c.refuseKey)
}

func requests(from []types.DeviceRequest) (list []gpus.Request) {
	for _, r := range from {
		list = append(list, gpus.Request{Driver: r.Driver, Count: int64(r.Count), IDs: r.IDs, Capabilities: r.Capabilities})
	}
	return list
}

// quota is cpu_quota and cpu_period in cores, 10⁹ each.
func (c *conversion) quota(from types.ServiceConfig) int64 {
	period := cmp.Or(from.CPUPeriod, 100_000)
	switch {
	case from.CPUQuota <= 0: // no limit, as in Docker
		if from.CPUPeriod != 0 {
			c.warnKey(from.Name, "cpu_period", "has no effect without cpu_quota")
		}
		return 0
	case from.CPUQuota > 1e12:
		c.refuseKey(from.Name, "cpu_quota", "%d µs exceeds the capacity of any node; use cpus:", from.CPUQuota)
		return 0
	case period < 1000 || period > 1e6:
		c.refuseKey(from.Name, "cpu_period", "invalid period %d; must be between 1000 and 1000000 µs", period)
		return 0
	}
	return from.CPUQuota * 1e6 / period * 1e3
}

// swap is how much memory and swap a container may have together.
func (c *conversion) swap(from types.ServiceConfig, memory int64) int64 {
	both := int64(from.MemSwapLimit)
	switch {
	case both == 0:
		return 0
	case memory == 0:
		c.warnKey(from.Name, "memswap_limit", "has no effect without mem_limit")
		return 0
	case both < 0:
		return -1
	case both < memory:
		c.warnKey(from.Name, "memswap_limit", "is the total of memory and swap, so a value below mem_limit disables swap")
	}
	return max(both, memory)
}

// generic reads what is reserved of resources that nodes name themselves.
func (c *conversion) generic(service string, from []types.GenericResource) []swarm.GenericResource {
	const key = "deploy.resources.reservations.generic_resources"
	var reserved []swarm.GenericResource
	for _, resource := range from {
		spec := resource.DiscreteResourceSpec
		switch {
		case spec == nil || spec.Kind == "":
			c.refuseKey(service, key, "kind is required, as in discrete_resource_spec: {kind: gpu, value: 1}")
		case spec.Value < 1:
			c.refuseKey(service, key, "cannot reserve %d of %s; value must be at least 1", spec.Value, spec.Kind)
		case slices.ContainsFunc(reserved, func(r swarm.GenericResource) bool { return r.Kind == spec.Kind }):
			c.refuseKey(service, key, "%s is reserved twice; combine the two entries", spec.Kind)
		default:
			reserved = append(reserved, swarm.GenericResource{Kind: spec.Kind, Count: spec.Value})
		}
	}
	slices.SortFunc(reserved, func(a, b swarm.GenericResource) int { return cmp.Compare(a.Kind, b.Kind) })
	return reserved
}

func (c *conversion) nanoCPUs(service, key string, cpus float32) int64 {
	if !(cpus >= 0 && cpus <= 1e6) {
		c.refuseKey(service, key, "invalid number of CPUs: %v", cpus)
		return 0
	}
	return int64(math.Round(decimal(cpus) * 1e9))
}
