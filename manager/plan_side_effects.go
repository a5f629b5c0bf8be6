package manager

import (
	"fmt"
	"path"
	"reflect"
	"slices"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/util/prose"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// removalReasons explains the removal of a stack whose directory still has Compose files.
func removalReasons(discovered gitsync.Discovered, dir string) (reasons []swarm.Finding) {
	add := func(f swarm.Finding) {
		if path.Dir(f.File) == path.Clean(dir) {
			f.Class, f.Text = swarm.Warned, "the stack is removed because this file is not deployed: "+f.Text
			reasons = append(reasons, f)
		}
	}
	for _, f := range discovered.PassedOver {
		if f.Class == swarm.Warned || discovered.Listed {
			add(f)
		}
	}
	for _, stack := range discovered.Stacks {
		for _, f := range stack.Findings {
			add(f)
		}
	}
	return reasons
}

// backupStops warns that file backups stop services, if the change adds or edits such a backup.
// It also says when continuous backups begin or end.
func (c *candidate) backupStops() (warnings []swarm.Finding) {
	stack := c.stack.WithoutPreStart()
	for _, service := range stack.Services {
		policy := service.Backup
		if policy == nil || policy.Dumps() || policy.Schedule == "" {
			continue
		}
		users := volumeUsers(stack, policy.Volume)
		if old, found := c.before.Service(service.Name); found && reflect.DeepEqual(old.Backup, policy) &&
			slices.Equal(users, volumeUsers(c.before.WithoutPreStart(), policy.Volume)) {
			continue
		}
		stopped := prose.List(users, len(users))
		if service.Quorum != "" {
			stopped += ", one member at a time,"
		}
		f := swarm.Finding{Rule: "services." + service.Name + ".x-gitswarm.backup", Class: swarm.Warned, Service: service.Name}
		f.File, f.Line = c.place(service.Name, "x-gitswarm")
		f.Text = fmt.Sprintf("each backup stops %s while it archives the files of volume %s; to back up without downtime, set type: or command:",
			stopped, policy.Volume)
		warnings = append(warnings, f)
	}
	for _, f := range status.ContinuousChanges(c.before, stack) {
		f.File, f.Line = c.place(f.Service, "x-gitswarm")
		warnings = append(warnings, f)
	}
	c.loaded.HideFindings(warnings)
	return warnings
}

func volumeUsers(stack *swarm.Stack, volume string) (names []string) {
	for _, service := range stack.Services {
		if slices.ContainsFunc(service.Task.Mounts, func(m swarm.Mount) bool { return m.Kind == swarm.MountVolume && m.Source == volume }) {
			names = append(names, service.Name)
		}
	}
	return names
}
