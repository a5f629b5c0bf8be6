package reconciler

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/prose"
	"github.com/gitswarm/gitswarm/swarm"
)

// composeKeys maps the fields of a service and its task spec to their names in a Compose file. A
// field that is not listed uses its lower-cased Go name.
var composeKeys = map[string]string{
	"Manifest":    "image digest",
	"Env":         "environment",
	"UnsetEnv":    "variables without a value",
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
	"Follows":     "services it restarts with",
	"OOMScoreAdj": "oom_score_adj",
	"MemorySwap":  "memswap_limit",
	"Groups":      "group_add",
	"Isolation":   "security_opt",
	"Share":       "resource shares",
	"PostStart":   "post_start",
	"PreStop":     "pre_stop",
	"KV":          "x-gitswarm.kv",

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
	"PortNames":     "port names",
	"Callers":       "x-gitswarm.allow",
	"Stopping":      "stop settings",
	"OnChange":      "on_change",
	"Names":         "container_name or links",
	"HostAccess":    "host path grants",

	"RollbackOnErrors": "rollback_on_errors",
	"LeaderLock":       "x-gitswarm.leader_lock",
	"Quorum":           "x-gitswarm.quorum",
	"NeverRebalance":   "rebalance",
	"ImageUpdate":      "x-gitswarm.update",

	"KnownAs": "name",
	"Strict":  "x-gitswarm.isolation",
	"Leased":  "x-gitswarm.failover",
}

// fields lists the fields that differ between a and b in declaration order, for example
// "environment (DEBUG, LEVEL), healthcheck". It never includes values, which may be secret.
func fields[T any](a, b T) string {
	var names []string
	left, right := reflect.ValueOf(a), reflect.ValueOf(b)
	for i := range left.NumField() {
		oldValue, newValue := left.Field(i).Interface(), right.Field(i).Interface()
		if sameValue(oldValue, newValue) {
			continue
		}
		field := left.Type().Field(i).Name
		if field == "HostAccess" && len(names) > 0 {
			continue // derived from mounts and devices, or set along with a service's first change
		}
		name := cmp.Or(composeKeys[field], strings.ToLower(field))
		if field == "Follows" && sameButSteps(oldValue.(map[string]swarm.Digest), newValue.(map[string]swarm.Digest)) {
			if name = "pre_start"; len(names) > 0 {
				continue // steps inherit most changes
			}
		}
		if entries := changedEntries(oldValue, newValue); len(entries) > 0 {
			name += " (" + joinTruncated(entries) + ")"
		}
		names = append(names, name)
	}
	return strings.Join(slices.Compact(names), ", ")
}

// sameValue compares two values of a field. It ignores the position of routes in the Compose file.
func sameValue(a, b any) bool {
	if routes, ok := a.([]swarm.Route); ok {
		return slices.EqualFunc(routes, b.([]swarm.Route), func(a, b swarm.Route) bool {
			a.Line = b.Line
			return reflect.DeepEqual(a, b)
		})
	}
	return reflect.DeepEqual(a, b)
}

// changedEntries returns the keys of the entries that differ in a map or list field. It returns nil
// for other types.
func changedEntries(oldValue, newValue any) []string {
	switch oldValue := oldValue.(type) {
	case map[string]string:
		return changedKeys(oldValue, newValue.(map[string]string))
	case []swarm.File:
		return changedFileNames(oldValue, newValue.([]swarm.File))
	case []swarm.Mount:
		target := func(m swarm.Mount) string { return m.Target }
		return changedKeys(indexBy(oldValue, target), indexBy(newValue.([]swarm.Mount), target))
	case []swarm.Attachment:
		network := func(a swarm.Attachment) string { return a.Network }
		return changedKeys(indexBy(oldValue, network), indexBy(newValue.([]swarm.Attachment), network))
	}
	return nil
}

// changedFileNames lists the files that differ. Revisions from before swarm.ComposeLevel mount each file
// of a directory separately, and nothing of the repository writable.
func changedFileNames(before, after []swarm.File) []string {
	old, now := indexBy(before, fileName), indexBy(after, fileName)
	for _, dir := range after {
		if _, known := old[fileName(dir)]; known || dir.Kind != swarm.FileDirectory {
			continue
		}
		count := len(old)
		maps.DeleteFunc(old, func(name string, f swarm.File) bool {
			return f.Kind == swarm.FileRepo && strings.HasPrefix(f.Target, dir.Target+"/") && now[name].Name == ""
		})
		if len(old) < count {
			delete(now, fileName(dir))
			now[fileName(dir)+" is now mounted whole and hides the image's "+dir.Target] = dir
		}
	}
	names := changedKeys(old, now)
	for i, name := range names {
		if f, known := old[name]; known && !f.Writable && now[name].Writable {
			names[i] += " becomes writable"
		}
	}
	return names
}

// fileName returns a file's name as it appears in a Compose file: "secret token", or a path.
func fileName(f swarm.File) string {
	if isSecretPart(f) && f.Kind == swarm.FileSecret {
		return "hidden values"
	}
	switch f.Kind {
	case swarm.FileRepo:
		return f.Name
	case swarm.FileDirectory:
		return f.Name + "/"
	}
	return string(f.Kind) + " " + f.Name
}

func indexBy[T any](list []T, key func(T) string) map[string]T {
	entries := make(map[string]T, len(list))
	for _, entry := range list {
		entries[key(entry)] = entry
	}
	return entries
}

func changedKeys[T any](oldValue, newValue map[string]T) []string {
	var names []string
	for name, old := range oldValue {
		if cur, ok := newValue[name]; !ok || !reflect.DeepEqual(old, cur) {
			names = append(names, name)
		}
	}
	for name := range maps.Keys(newValue) {
		if _, ok := oldValue[name]; !ok {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// joinTruncated joins names with commas and abbreviates a long list, as in "a, b, c, 12 more".
func joinTruncated(names []string) string {
	const limit = 5
	return prose.CommaList(names, limit)
}
