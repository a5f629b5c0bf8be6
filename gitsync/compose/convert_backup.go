package compose

import (
	"github.com/compose-spec/compose-go/v2/types"

	"github.com/gitswarm/gitswarm/gitsync/compose/backup"
	"github.com/gitswarm/gitswarm/swarm"
)

// backup parses a service's x-gitswarm.backup. It returns nil if the service has no backup policy.
func (c *conversion) backup(from types.ServiceConfig, mounts []swarm.Mount) *swarm.BackupPolicy {
	value, present := c.extension("services."+from.Name+".x-gitswarm", from.Extensions)["backup"]
	if !present {
		return nil
	}
	const prefix = "x-gitswarm.backup"
	keys, ok := value.(map[string]any)
	if !ok {
		c.refuseKey(from.Name, prefix, "must be a mapping, such as {schedule: \"15 3 * * *\"}")
		return nil
	}
	return backup.Read(keys, mounts, func(key, format string, args ...any) {
		if key != "" {
			key = "." + key
		}
		c.refuseKey(from.Name, prefix+key, format, args...)
	})
}

// standby parses a service's x-gitswarm.standby and x-gitswarm.failover. It returns nil if the
// service has no standby copy.
func (c *conversion) standby(from types.ServiceConfig) *swarm.StandbyPolicy {
	keys := c.extension("services."+from.Name+".x-gitswarm", from.Extensions)
	return backup.ReadStandby(keys, func(key, format string, args ...any) {
		c.refuseKey(from.Name, "x-gitswarm."+key, format, args...)
	})
}
