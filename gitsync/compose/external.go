package compose

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/gitswarm/gitswarm/internal/util/boolean"
	"github.com/gitswarm/gitswarm/swarm"
)

// Docker's names of what is external to a stack, in the words of this package.

// externalStacks finds the stack that a name begins with if its author writes
// it with capitals, as Docker allows: Traefik_certs is a volume of the stack
// traefik. Whether Traefik_default is a network of that stack or one of the
// cluster, the cluster knows: see swarm.FindNetwork.
func externalStacks(model *types.Project) {
	for key, volume := range model.Volumes {
		stack, own, found := strings.Cut(cmp.Or(volume.Name, key), "_")
		if bool(volume.External) && found && stack != strings.ToLower(stack) {
			volume.Name = strings.ToLower(stack) + "/" + own
			model.Volumes[key] = volume
		}
	}
	for key, network := range model.Networks {
		name := cmp.Or(network.Name, key)
		stack, _, found := strings.Cut(name, "_")
		if bool(network.External) && found && stack != strings.ToLower(stack) && !strings.Contains(name, "/") {
			network.Name = "/" + name
			model.Networks[key] = network
		}
	}
}

// externalNames takes back that the name of a config or secret has no effect, where it is
// that of an external one, and says so of what such a one would be made from.
func (l *loading) externalNames() {
	external := map[string]bool{}
	for _, doc := range l.docs {
		for _, section := range []string{"configs", "secrets"} {
			for _, item := range pairs(under(doc.top, section)) {
				if node := under(item.value, "external"); node != nil && node.Tag != "!!null" && !boolean.IsFalse(doc.text(node)) {
					rule := section + "." + item.key.Value
					external[rule+".name"] = true
					l.warnIgnored(rule, "with external, the content comes from the cluster; remove one of the two", "file", "content", "environment")
				}
			}
		}
	}
	l.classes.findings = slices.DeleteFunc(l.classes.findings, func(f finding) bool { return f.Class == swarm.Warned && external[f.Rule] })
}

// machineNetworks honours the external networks host, none and bridge, and the drivers
// host and none: they say what network_mode says elsewhere.
func (l *loading) machineNetworks(model *types.Project) {
	for _, name := range slices.Sorted(maps.Keys(model.Services)) {
		service := model.Services[name]
		for _, key := range slices.Sorted(maps.Keys(service.Networks)) {
			network := model.Networks[key]
			mode := network.Driver
			if bool(network.External) {
				mode = cmp.Or(network.Name, key)
			}
			if mode != "host" && mode != "none" && (mode != "bridge" || !bool(network.External)) {
				continue
			}
			rule := "services." + name + ".networks"
			switch {
			case len(service.Networks) > 1:
				l.refuse(l.classes.at(rule), rule, name, "the built-in network %s cannot be combined with other networks; remove it or the others", mode)
			case mode == "bridge":
				l.warn(l.classes.at(rule), rule, name, "the service uses the stack's default network instead of the node's bridge")
			}
			service.NetworkMode, service.Networks = mode, nil
			model.Services[name] = service
			break
		}
	}
}

// absentDependencies takes services that the stack does not have out of
// depends_on, where Docker Swarm does not look: what it meant is another stack's.
func (l *loading) absentDependencies(name string, service, all map[string]any) {
	on, _ := service["depends_on"].(map[string]any)
	for _, other := range slices.Sorted(maps.Keys(on)) {
		if _, there := all[other]; there {
			continue
		}
		delete(on, other)
		rule := "services." + name + ".depends_on"
		l.warn(l.classes.at(rule), rule, name, "service %s not found in this stack, so %s does not wait for it; fix the name, or make the application wait", other, name)
	}
}
