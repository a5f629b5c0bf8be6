package keys

func deployKeys() []Row {
	keys := []Row{
		honoured("services.*.deploy", ""),
		honoured("services.*.deploy.mode", "replicated, global, replicated-job or global-job"),
		honoured("services.*.deploy.replicas", "at most 10,000"),
		honoured("services.*.deploy.endpoint_mode", "vip or dnsrr"),
		honoured("services.*.deploy.labels.**", "service labels; changing them does not replace tasks"),
		honoured("services.*.deploy.placement", ""),
		honoured("services.*.deploy.placement.constraints", "KEY == VALUE or KEY != VALUE; all constraints must match"),
		honoured("services.*.deploy.placement.preferences", "the first preference spreads replicas over all nodes; each later one spreads them within the groups formed by the previous one"),
		honoured("services.*.deploy.placement.preferences[].spread", "node.labels.NAME or engine.labels.NAME; nodes without the label form one group"),
		honoured("services.*.deploy.placement.max_replicas_per_node", "default: unlimited; replicas that fit on no node stay pending"),
		honoured("services.*.deploy.resources", ""),
		honoured("services.*.deploy.resources.limits", ""),
		honoured("services.*.deploy.resources.limits.cpus", ""),
		honoured("services.*.deploy.resources.limits.memory", ""),
		honoured("services.*.deploy.resources.limits.pids", ""),
		honoured("services.*.deploy.resources.reservations", "the task is scheduled on a node with this much unreserved capacity"),
		honoured("services.*.deploy.resources.reservations.cpus", ""),
		honoured("services.*.deploy.resources.reservations.memory", ""),
		honoured("services.*.deploy.resources.reservations.generic_resources", "resources that nodes advertise with `gitswarm daemon --resource`"),
		honoured("services.*.deploy.resources.reservations.generic_resources[].discrete_resource_spec", ""),
		honoured("services.*.deploy.resources.reservations.generic_resources[].discrete_resource_spec.kind", ""),
		honoured("services.*.deploy.resources.reservations.generic_resources[].discrete_resource_spec.value", "at least 1"),
		honoured("services.*.deploy.restart_policy", ""),
		honoured("services.*.deploy.restart_policy.condition", "default: any").of("any"),
		honoured("services.*.deploy.restart_policy.condition", "").of("on-failure"),
		honoured("services.*.deploy.restart_policy.condition", "").of("none"),
		warned("services.*.deploy.restart_policy.condition", "treated as any").of("always"),
		warned("services.*.deploy.restart_policy.condition", "treated as any").of("unless-stopped"),
		refused("services.*.deploy.restart_policy.condition", "invalid value; use any, on-failure or none"),
		honoured("services.*.deploy.restart_policy.delay", "default: 5 s"),
		honoured("services.*.deploy.restart_policy.max_attempts", "default: unlimited"),
		honoured("services.*.deploy.restart_policy.window", "max_attempts counts the exits within this much running time, which excludes delay; default: unlimited"),
	}
	keys = append(keys, gpuKeys("services.*.deploy.resources.reservations.devices", "same as gpus:")...)
	keys = append(keys, gpuKeys("services.*.gpus", "all, a number, or a list with one request; see [GPUs](#gpus)")...)
	keys = append(keys, rolloutKeys("services.*.deploy.update_config", "rollback", "start-first for a service with a route or a published port and [no data](../concepts/rolling-updates.md#zero-downtime-deployments), otherwise stop-first")...)
	return append(keys, rolloutKeys("services.*.deploy.rollback_config", "pause", "that of update_config")...)
}

func gpuKeys(prefix, text string) []Row {
	return []Row{
		honoured(prefix, text),
		honoured(prefix+"[].driver", "nvidia (default), or a vendor from the nodes' CDI specs, such as `amd.com`; with cdi, device_ids have the form `nvidia.com/gpu=0`"),
		honoured(prefix+"[].count", "a number, or all (default) for every GPU on the node"),
		honoured(prefix+"[].device_ids", "specific GPUs, by index or by their names on the node"),
		honoured(prefix+"[].capabilities", "gpu; the container also gets the driver's other capabilities"),
		refused(prefix+"[].options.**", "GPU driver options are not supported; remove them"),
	}
}

func rolloutKeys(prefix, action, order string) []Row {
	return []Row{
		honoured(prefix, ""),
		honoured(prefix+".parallelism", "default: 1; 0 replaces all tasks at once"),
		honoured(prefix+".delay", "default: 0"),
		honoured(prefix+".failure_action", "pause, continue or rollback; "+action+" by default"),
		honoured(prefix+".monitor", "default: 5 s"),
		honoured(prefix+".max_failure_ratio", "default: 0"),
		honoured(prefix+".order", "default: "+order+". With start-first, the old replica stops once the new one has been healthy for the monitor period. The old replica still stops first if no node has capacity for both, or if [both would write the same files](../guides/volumes.md#single-writer-volumes). A new replica without a health check receives connections once the old one stops. If a new replica fails and the rollout continues (failure_action: continue, max_failure_ratio), the old one keeps running until a new one has been healthy for the monitor period. The old and new tasks of a job never run at the same time"),
	}
}
