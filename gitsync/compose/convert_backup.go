package compose

import (
	"errors"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/gitswarm/gitswarm/gitsync/compose/backup"
	"github.com/gitswarm/gitswarm/gitsync/compose/files"
	"github.com/gitswarm/gitswarm/swarm"
)

// backup parses a service's x-gitswarm.backup. The policy is nil if the key is absent or only turns defaults off.
func (c *conversion) backup(from types.ServiceConfig, mounts []swarm.Mount) (*swarm.BackupPolicy, swarm.BackupOptOut) {
	value, present := c.extension("services."+from.Name+".x-gitswarm", from.Extensions)["backup"]
	if !present {
		return nil, swarm.BackupOptOut{}
	}
	const prefix = "x-gitswarm.backup"
	return backup.Read(value, mounts, func(key, format string, args ...any) {
		if key != "" {
			key = "." + key
		}
		c.refuseKey(from.Name, prefix+key, format, args...)
	})
}

// maxMaskBytes bounds a mask's file, which is part of the stack's definition.
const maxMaskBytes = 256 << 10

// readMask reads the file of a policy's mask, if it has one.
func (c *conversion) readMask(service string, policy *swarm.BackupPolicy) error {
	if policy == nil || policy.Mask == nil || policy.Mask.File == "" {
		return nil
	}
	mask := policy.Mask
	at, rule := c.key(service, "x-gitswarm.backup.mask")
	if problem := escapes(c.project.Dir, mask.File); problem != "" {
		c.refuse(at, rule, service, "%s", problem)
		return nil
	}
	mask.File = inside(c.project.Dir, mask.File)
	data, err := c.from.Read(mask.File, maxMaskBytes)
	_, refused := errors.AsType[*files.Refusal](err)
	switch text, unreadable := decode(mask.File, data); {
	case absent(err):
		c.refuse(at, rule, service, "%v; add it, or use {command: COMMAND} if this is a command", err)
		c.setCode(swarm.FindingMissingFile)
	case refused:
		c.refuse(at, rule, service, "%v", err)
	case err != nil:
		return fatal{err}
	case wasEncrypted(c.from, mask.File):
		c.refuse(at, rule, service, "%s is encrypted, but everyone who can inspect the stack sees its mask; use a plain file", mask.File)
	case unreadable != nil:
		return c.refuseError(at, rule, service, unreadable)
	case strings.TrimSpace(string(text)) == "":
		c.refuse(at, rule, service, "%s is empty, so it would mask nothing; add the statements, or remove mask:", mask.File)
	default:
		mask.Input = string(text)
	}
	return nil
}

// standby parses a service's x-gitswarm.standby and x-gitswarm.failover. It returns nil if the
// service has no standby copy.
func (c *conversion) standby(from types.ServiceConfig) *swarm.StandbyPolicy {
	keys := c.extension("services."+from.Name+".x-gitswarm", from.Extensions)
	return backup.ReadStandby(keys, func(key, format string, args ...any) {
		c.refuseKey(from.Name, "x-gitswarm."+key, format, args...)
	})
}
