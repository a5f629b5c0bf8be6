package backup

import (
	"github.com/gitswarm/gitswarm/internal/util/boolean"
	"github.com/gitswarm/gitswarm/swarm"
)

// mask parses the mask key, which is the path of a file or a mapping. The caller reads the file.
func (r parser) mask(policy *swarm.BackupPolicy) *swarm.MaskPolicy {
	if !r.enabled("mask") {
		return nil
	}
	var mask swarm.MaskPolicy
	_, isList := r.keys["mask"].([]any)
	if keys, ok := r.mapping("mask"); ok {
		mask = swarm.MaskPolicy{File: keys.text("file"), Command: keys.command("command")}
	} else if !isList && !boolean.IsTrue(r.text("mask")) {
		mask.File = r.text("mask")
	}
	switch {
	case mask.File == "" && len(mask.Command) == 0:
		r.refuse("mask", "must be the path of a file, such as mask.sql, or a mapping with command:")
	case policy.Type == "" && len(policy.Command) > 0 && len(policy.Restore) == 0:
		r.refuse("mask", "requires restore:, because the output of command: is restored before it is masked")
	case policy.Type == "" && len(mask.Command) == 0:
		r.refuse("mask", "requires type:, whose client reads the file; without a type, use {command: COMMAND, file: %s}", mask.File)
	default:
		return &mask
	}
	return nil
}
