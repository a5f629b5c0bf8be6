package builds

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

func platformOf(node swarm.Node) string { return node.Description.OS + "/" + node.Description.Arch }

// platformsOf returns the platforms to build a service for: those of the nodes that may run it, as
// far as the Compose file lists them and a node can build them. Nodes that are down count too, so
// that an outage does not change a build's identity.
func platformsOf(state State, service swarm.Service) ([]string, error) {
	cluster, _ := state.Cluster()
	listed := service.Build.Platforms
	service.Image = swarm.ImageFacts{}
	var all, running, building []string
	for _, node := range state.Nodes() {
		platform := platformOf(node)
		isListed := slices.ContainsFunc(listed, func(p string) bool { return swarm.ParsePlatform(p).Name() == platform })
		if node.Description.OS == "" || len(listed) > 0 && !isListed {
			continue
		}
		all = append(all, platform)
		if service.Fits(&node) {
			running = append(running, platform)
		}
		if node.Description.Builder.Ready && cluster.Settings.Builds.Selects(node) {
			building = append(building, platform)
		}
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("no node has the platform %s; add such a node, or change build.platforms", cmp.Or(strings.Join(listed, " or "), "linux"))
	}
	slices.Sort(all)
	return narrow(narrow(slices.Compact(all), running), building), nil
}

// narrow returns the platforms that are also in others, or all of them if none is.
func narrow(platforms, others []string) []string {
	both := slices.DeleteFunc(slices.Clone(platforms), func(p string) bool { return !slices.Contains(others, p) })
	if len(both) == 0 {
		return platforms
	}
	return both
}

// eligibleNodes returns the nodes that can run a build for a platform, best first, or the reason
// why there is none.
func eligibleNodes(state State, build swarm.Build, platform string) (nodes []swarm.Node, reason string) {
	cluster, _ := state.Cluster()
	settings := cluster.Settings.Builds
	reason = "no " + platform + " node is in the cluster"
	if settings.Nodes != "" {
		reason = fmt.Sprintf("no %s node has the label %s; add it with `gitswarm node label`", platform, settings.Nodes)
	}
	for _, node := range state.Nodes() {
		switch d := node.Description; {
		case platformOf(node) != platform || !settings.Selects(node):
		case !node.Takes():
			reason = fmt.Sprintf("no node can build: %s is %s and %s", d.Hostname, node.State, node.Availability)
		case !d.Builder.Ready:
			reason = fmt.Sprintf("no node can build: %s: %s", d.Hostname, cmp.Or(d.Builder.Reason, "it runs an older version; run `gitswarm cluster upgrade`"))
		default:
			nodes = append(nodes, node)
		}
	}
	cached := cacheNode(state, build)
	slices.SortStableFunc(nodes, func(a, b swarm.Node) int {
		return cmp.Or(
			trueFirst(a.Description.LowSpace == "", b.Description.LowSpace == ""),
			trueFirst(a.ID == cached, b.ID == cached),
			trueFirst(a.Role == "worker", b.Role == "worker"),
			cmp.Compare(b.Description.Resources.Memory, a.Description.Resources.Memory),
		)
	})
	// After a failure the order continues behind the node that failed, so that each node gets its turn.
	next := slices.IndexFunc(nodes, func(node swarm.Node) bool { return build.Attempts > 0 && node.ID == build.Node }) + 1
	return slices.Concat(nodes[next:], nodes[:next]), reason
}

// cacheNode returns the node that last built the same service. A preview starts from production's cache.
func cacheNode(state State, build swarm.Build) swarm.NodeID {
	for _, other := range state.Builds() {
		if other.Node != "" && other.Services[0] == build.Services[0] && (other.ID != build.ID || build.Attempts == 0) {
			return other.Node
		}
	}
	return productionBuild(state, build.Source, build.Preview, build.Services[0]).Node
}

// cacheScope names the cache that a build may read and write.
func cacheScope(build swarm.Build) string {
	if build.Preview != "" {
		return fmt.Sprintf("preview/%s/%s/%s", build.Source, build.Preview, build.Services[0].Stack())
	}
	return fmt.Sprintf("stack/%s/%s", build.Source, build.Services[0].Stack())
}
