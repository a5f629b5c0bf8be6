package policy

// Builtin are the rules that hold in every cluster unless a grant lifts them.
// They follow the "baseline" level of the Kubernetes Pod Security Standards
// and section 5 of the CIS Docker Benchmark.
func Builtin() []Rule {
	return []Rule{
		{
			Name: "privileged", Key: "privileged",
			Offend: `service.privileged ? ["privileged: true"] : []`,
			Says:   "gives the container every right on the node",
		},
		{
			Name: "host-namespace", Key: "pid",
			Offend: `(service.host_pid ? ["pid: host"] : []) + (service.host_ipc ? ["ipc: host"] : []) + (service.host_net ? ["network_mode: host"] : []) +
				(service.host_uts ? ["uts: host"] : []) + (service.host_cgroup ? ["cgroup: host"] : [])`,
			Says: "lets the container see and reach the node's own processes, network, name or control groups",
		},
		{
			Name: "cgroup-parent", Key: "cgroup_parent",
			Offend: `service.cgroup_parent == "" ? [] : [service.cgroup_parent]`,
			Says:   "is a control group of the node, whose limits the container would share with other programs",
		},
		{
			Name: runtimeSocket, Key: "volumes",
			Offend: `service.binds.filter(b, b.runtime_socket).map(b, b.source)`,
			Says:   "hands the whole node to the container",
		},
		{
			Name: RuleSensitiveBind, Key: "volumes",
			Offend: `service.binds.filter(b, b.sensitive).map(b, b.source)`,
			Says:   "is part of the node itself",
		},
		{
			Name: "bind-propagation", Key: "volumes",
			Offend: `service.binds.filter(b, b.propagation in ["shared", "rshared", "slave", "rslave"]).map(b, b.source)`,
			Says:   "passes mounts between the node and the container",
		},
		{
			Name: "capability", Key: "cap_add",
			Offend: `service.cap_add.filter(c, !(c in ["AUDIT_WRITE", "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "MKNOD", "NET_BIND_SERVICE", "NET_RAW", "SETFCAP", "SETGID", "SETPCAP", "SETUID", "SYS_CHROOT"]))`,
			Says:   "is a capability that containers do not have by default",
		},
		{
			Name: RuleDevice, Key: "devices",
			Offend: `service.raw_devices`,
			Says:   "gives the container the node's memory or disks",
		},
		{
			Name: "device-rule", Key: "device_cgroup_rules",
			Offend: `service.device_rules`,
			Says:   "lets the container use devices of the node that devices: does not name",
		},
		{
			Name: "unconfined", Key: "security_opt",
			Offend: `service.unconfined`,
			Says:   "takes away what guards the node's kernel",
		},
		{
			Name: "log-path", Key: "logging",
			Offend: `service.log_paths`,
			Says:   "has the node use a file or socket of its own, with all its rights, to send the log",
		},
	}
}
