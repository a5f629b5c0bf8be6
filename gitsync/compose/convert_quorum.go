package compose

import (
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/quorum"
	"github.com/gitswarm/gitswarm/internal/util/boolean"
	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/swarm"
)

const quorumKey = "x-gitswarm.quorum"

var quorumName = lazyregexp.New(`^[a-zA-Z0-9][a-zA-Z0-9._-]{0,62}$`)

// quorumGroups reads x-gitswarm.quorum. It needs the services' canaries and shared namespaces.
func (c *conversion) quorumGroups(stack *swarm.Stack) {
	for i := range stack.Services {
		c.quorum(stack, &stack.Services[i])
	}
	for i := range stack.Services {
		if service := &stack.Services[i]; service.Quorum != "" {
			c.checkPeers(stack, service)
		}
	}
	c.implyQuorums(stack)
	for i := range stack.Services {
		service := &stack.Services[i]
		if service.Quorum != "" {
			c.checkMember(service)
		}
		ownsMember := slices.ContainsFunc(stack.Services, func(s swarm.Service) bool { return s.Quorum != "" && s.Task.Beside() == service.Name })
		if service.Quorum != "" || ownsMember {
			c.stopFirst(service)
		}
	}
}

// implyQuorums gives the key to services that look like the members of a cluster. It leaves out a group if one of
// them opts out, or has a setting that a member cannot have, so that no file is refused for a key that it lacks.
func (c *conversion) implyQuorums(stack *swarm.Stack) {
	for group, names := range quorum.Implied(stack) {
		excludes := func(name string) bool { return c.quorumValue(name) != nil || !canBeMember(stack, name, names) }
		if slices.ContainsFunc(names, excludes) {
			continue
		}
		for i := range stack.Services {
			if slices.Contains(names, stack.Services[i].Name) {
				stack.Services[i].Quorum = group
			}
		}
	}
}

// canBeMember reports whether a service's settings allow it to form a quorum group with the given members.
func canBeMember(stack *swarm.Stack, name string, members []string) bool {
	s, _ := stack.Service(name)
	first, _ := stack.Service(members[0])
	continuous := s.Backup != nil && s.Backup.Continuous > 0
	overlaps := s.Canary.Weight > 0 || s.OrderOf(s.Update) == swarm.StartFirst && s.Replicas == 1
	if continuous || overlaps || stack.Awaits(name) {
		return false
	}
	owner := s.Task.Beside()
	sameOwner := name != first.Name && owner == first.Task.Beside()
	sharesNode := owner != "" && (sameOwner || slices.Contains(members, owner))
	return !sharesNode && s.RollbackGroup == first.RollbackGroup
}

// quorumValue returns a service's x-gitswarm.quorum, or nil.
func (c *conversion) quorumValue(service string) any {
	own, _ := c.model.Services[service].Extensions["x-gitswarm"].(map[string]any)
	return own["quorum"]
}

func (c *conversion) quorum(stack *swarm.Stack, service *swarm.Service) {
	value := c.quorumValue(service.Name)
	switch name := scalar(value); {
	case value == nil || value == "" || boolean.IsFalse(name):
	case !quorumName.MatchString(name):
		c.refuseKey(service.Name, quorumKey, "must be true, or a group name of at most 63 letters, digits, dots, hyphens and underscores")
	case strings.Trim(name, "0123456789") == "" && !boolean.IsTrue(name):
		// As a name, it would join unrelated services that state the same size.
		c.refuseKey(service.Name, quorumKey, "is not a number of members, because the majority follows from the replicas; use true, or a group name")
	case service.Mode.Job() || service.Schedule.Line != "" || stack.Awaits(service.Name):
		c.refuseKey(service.Name, quorumKey, "a job cannot be a member of a quorum; remove the key")
	case service.Mode.PerNode():
		c.refuseKey(service.Name, quorumKey, "a quorum needs a fixed number of members; set deploy.replicas instead of mode: global")
	case boolean.IsTrue(name):
		service.Quorum = service.Name
	default:
		service.Quorum = name
	}
}

// checkMember reports the settings of a service that its group overrides or contradicts.
func (c *conversion) checkMember(service *swarm.Service) {
	if service.Canary.Weight > 0 && service.Replicas <= 1 {
		c.refuseKey(service.Name, "x-gitswarm.canary", "a member of a quorum cannot run a canary next to its only replica; remove the key")
	}
	optOut := ""
	if c.quorumValue(service.Name) == nil {
		optOut = "; if this service is not a member of a cluster, set x-gitswarm: {quorum: false}"
	}
	if service.Update.Parallelism != 1 {
		c.warnKey(service.Name, "deploy.update_config.parallelism", "has no effect: members of a quorum are replaced one at a time%s", optOut)
	}
	if service.Update.MaxFailureRatio > 0 {
		c.warnKey(service.Name, "deploy.update_config.max_failure_ratio", "has no effect: an update stops at the first member of a quorum that fails%s", optOut)
	}
}

// checkPeers compares a service with the others of its group.
func (c *conversion) checkPeers(stack *swarm.Stack, service *swarm.Service) {
	peers := slices.DeleteFunc(slices.Clone(stack.Services), func(s swarm.Service) bool { return s.Quorum != service.Quorum })
	members := 0
	for _, peer := range peers {
		members += peer.Replicas
		switch owner := service.Task.Beside(); {
		case owner == peer.Name, owner != "" && owner == peer.Task.Beside() && peer.Name < service.Name:
			c.refuseKey(service.Name, quorumKey, "%s and %s share a namespace, so they cannot stop one at a time; set the key on only one of them", peer.Name, service.Name)
		case peer.Name == peers[0].Name && peer.RollbackGroup != service.RollbackGroup:
			c.refuseKey(service.Name, quorumKey, "members of a quorum must roll back together; give %s and %s the same x-gitswarm.rollback_group", peer.Name, service.Name)
		}
	}
	switch {
	case service.Name != peers[0].Name:
	case members == 1:
		c.warnKey(service.Name, quorumKey, "group %s has only one member; set deploy.replicas, or give each of its services the same name: {quorum: NAME}", service.Quorum)
	case members == 2:
		c.warnKey(service.Name, quorumKey, "group %s has two members, so it has no majority while one is replaced; add a third", service.Quorum)
	}
}

// stopFirst overrides order: start-first, so that capacity is planned for the order that applies.
func (c *conversion) stopFirst(service *swarm.Service) {
	const text = "has no effect: two containers would claim to be the same member of a quorum, so the old one stops first"
	if service.Update.Order == swarm.StartFirst && c.hasKey(service.Name, "deploy.update_config.order") {
		c.warnKey(service.Name, "deploy.update_config.order", text)
	} else if service.Rollback.Order == swarm.StartFirst && c.hasKey(service.Name, "deploy.rollback_config.order") {
		c.warnKey(service.Name, "deploy.rollback_config.order", text)
	}
	service.Update.Order, service.Rollback.Order = swarm.StopFirst, swarm.StopFirst
}
