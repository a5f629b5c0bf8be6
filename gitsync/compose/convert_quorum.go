package compose

import (
	"regexp"

	"github.com/gitswarm/gitswarm/internal/boolean"
	"github.com/gitswarm/gitswarm/swarm"
)

var quorumName = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9._-]{0,62}$`)

// quorum reads x-gitswarm.quorum.
func (c *conversion) quorum(service *swarm.Service) {
	const key = "x-gitswarm.quorum"
	own, _ := c.model.Services[service.Name].Extensions["x-gitswarm"].(map[string]any)
	switch name := scalar(own["quorum"]); {
	case own["quorum"] == nil || own["quorum"] == "" || boolean.IsFalse(name):
	case !quorumName.MatchString(name):
		c.refuseKey(service.Name, key, "must be true, or a group name of at most 63 letters, digits, dots, hyphens and underscores")
	case service.Mode.Job() || service.Schedule.Line != "":
		c.refuseKey(service.Name, key, "a job cannot be a member of a quorum; remove the key")
	case service.Mode.PerNode():
		c.refuseKey(service.Name, key, "a quorum needs a fixed number of members; set deploy.replicas instead of mode: global")
	case boolean.IsTrue(name):
		service.Quorum = service.Name
	default:
		service.Quorum = name
	}
}
