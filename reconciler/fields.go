package reconciler

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// composeKeys are the words of a Compose file for the fields of a service and of its
// tasks, where they are not the field's own name in small letters.
var composeKeys = map[string]string{
	"Manifest":    "the image's digest",
	"Env":         "environment",
	"WorkingDir":  "working_dir",
	"ExtraHosts":  "extra_hosts",
	"Health":      "healthcheck",
	"Mounts":      "volumes",
	"StopSignal":  "stop_signal",
	"StopGrace":   "stop_grace_period",
	"ReadOnly":    "read_only",
	"ShmSize":     "shm_size",
	"CapAdd":      "cap_add",
	"CapDrop":     "cap_drop",
	"Limits":      "resources.limits",
	"HostPorts":   "ports",
	"StdinOpen":   "stdin_open",
	"HostPID":     "pid",
	"PIDOf":       "pid",
	"HostIPC":     "ipc",
	"IPCOf":       "ipc",
	"IPCShared":   "ipc",
	"HostNet":     "network_mode",
	"NetworkOf":   "network_mode",
	"Follows":     "what it restarts with",
	"OOMScoreAdj": "oom_score_adj",
	"MemorySwap":  "memswap_limit",
	"Groups":      "group_add",
	"Isolation":   "security_opt",
	"Share":       "shares of the machine",
	"PostStart":   "post_start",
	"PreStop":     "pre_stop",

	"Endpoint":      "endpoint_mode",
	"Reservations":  "resources.reservations",
	"Restart":       "restart_policy",
	"Update":        "update_config",
	"Rollback":      "rollback_config",
	"DependsOn":     "depends_on",
	"Constraints":   "placement.constraints",
	"Spread":        "placement.preferences",
	"MaxPerNode":    "max_replicas_per_node",
	"Deadline":      "progress_deadline",
	"RollbackGroup": "rollback_group",
	"PortNames":     "names of ports",
	"Callers":       "x-gitswarm.allow",
	"Stopping":      "how it is stopped",
	"OnChange":      "on_change",
	"Names":         "container_name or links",
	"HostAccess":    "grants for host paths",

	"KnownAs": "name",
	"Strict":  "x-gitswarm.isolation",
}

// fields names what differs, in the order of the fields' declaration: "environment
// (DEBUG, LEVEL), healthcheck". Values may be secret, and are never quoted.
func fields[T any](a, b T) string {
	var names []string
	left, right := reflect.ValueOf(a), reflect.ValueOf(b)
	for i := range left.NumField() {
		was, is := left.Field(i).Interface(), right.Field(i).Interface()
		if reflect.DeepEqual(was, is) {
			continue
		}
		field := left.Type().Field(i).Name
		if field == "HostAccess" && len(names) > 0 {
			continue // it follows from the mounts and devices, or comes with a service's first change
		}
		name := cmp.Or(composeKeys[field], strings.ToLower(field))
		if entries := entriesThatDiffer(was, is); len(entries) > 0 {
			name += " (" + listed(entries) + ")"
		}
		names = append(names, name)
	}
	return strings.Join(slices.Compact(names), ", ")
}

// entriesThatDiffer names those of a field with several, or none.
func entriesThatDiffer(was, is any) []string {
	switch was := was.(type) {
	case map[string]string:
		return differing(was, is.(map[string]string))
	case []swarm.File:
		return differing(keyed(was, fileName), keyed(is.([]swarm.File), fileName))
	case []swarm.Mount:
		target := func(m swarm.Mount) string { return m.Target }
		return differing(keyed(was, target), keyed(is.([]swarm.Mount), target))
	case []swarm.Attachment:
		network := func(a swarm.Attachment) string { return a.Network }
		return differing(keyed(was, network), keyed(is.([]swarm.Attachment), network))
	}
	return nil
}

// fileName is how a file is called in a Compose file: "secret token", or its path.
func fileName(f swarm.File) string {
	if f.Kind == swarm.FileRepo {
		return f.Name
	}
	return string(f.Kind) + " " + f.Name
}

func keyed[T any](list []T, key func(T) string) map[string]T {
	entries := make(map[string]T, len(list))
	for _, entry := range list {
		entries[key(entry)] = entry
	}
	return entries
}

func differing[T any](was, is map[string]T) []string {
	var names []string
	for name, old := range was {
		if now, still := is[name]; !still || !reflect.DeepEqual(old, now) {
			names = append(names, name)
		}
	}
	for name := range maps.Keys(is) {
		if _, had := was[name]; !had {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// listed keeps a long list readable: "a, b, c, 12 more".
func listed(names []string) string {
	const most = 5
	if more := len(names) - most; more > 0 {
		names = append(names[:most:most], fmt.Sprintf("%d more", more))
	}
	return strings.Join(names, ", ")
}
