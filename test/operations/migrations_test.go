package operations

import (
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/manager/status"
)

// protectedVariable names, in a pre_start step, the volume with before_migrations. Without one, it is ownVolume
// in the steps of a database, whose volume is protected by default.
const protectedVariable, ownVolume = "PROTECTED", "own"

// A migrationStart is a pre_start step that needs a recovery point, and when it started.
type migrationStart struct {
	container
	at time.Time
}

// migrationKeys adds before_migrations to a database, and tells its stack's steps which volume has it.
func migrationKeys(stackName string, st stack, s service, keys object) {
	protects := func(s service) bool { return s.hasBackups() && s.has("before_migrations") }
	if protects(s) {
		keys["x-gitswarm"].(object)["backup"].(object)["before_migrations"] = true
	}
	if steps, ok := keys["pre_start"].([]object); ok && s["image"] == "db" && steps[0]["environment"] == nil {
		steps[0]["environment"] = object{protectedVariable: ownVolume}
	}
	for _, name := range sortedKeys(st.services) {
		if steps, ok := keys["pre_start"].([]object); ok && protects(st.services[name]) {
			steps[0]["environment"] = object{protectedVariable: stackName + suffix + "/" + st.services[name]["volume"]}
		}
	}
}

// checkRecoveryPoints verifies that no rollout ran a migration before a backup that it waited for had ended.
func (w *world) checkRecoveryPoints() {
	for _, step := range w.cluster.migrations() {
		volume, rollout := step.env[protectedVariable], w.stack(step.stack()).Rollout
		first := len(w.before.of(step.stack())) == 0 || rollout == nil
		if volume == ownVolume {
			if volume = w.data.nameOf(step.volume); !w.migratesRows(step.container) {
				continue
			}
		}
		if !w.applies("recovery point", skipIf(first, "the stack did not run before"), w.skipInOverlap(),
			skipIf(w.isUnchanged(step.stack()) && w.before.atRest(step.stack()), "no rollout ran the step")) {
			continue
		}
		began := rollout.Began
		if last := w.before.stack(step.stack()).Rollout; step.at.Before(began) && last != nil && last.Over != nil {
			began = *last.Over // the step belongs to a rollout that this one has superseded
		}
		if !slices.ContainsFunc(w.backupList(), func(b status.Backup) bool {
			return b.Volume == volume && b.Usable && !b.Began.Before(began) && !b.Ended.After(step.at)
		}) {
			w.fail("recovery point", "%s ran, and no backup of %s had ended since its rollout began", step.id, volume)
		}
	}
}

// migratesRows reports whether a step belongs to a commit that changes a healthy database with rows.
func (w *world) migratesRows(step container) bool {
	return w.label == "commit" && w.before.atRest(step.stack()) && slices.ContainsFunc(w.before.of(step.service()), func(db container) bool {
		changed := db.env["LEVEL"] != step.env["LEVEL"] && db.env["LEVEL"] != "" || db.env["VERSION"] != step.env["VERSION"]
		return changed && db.volume == step.volume && len(w.data.contents[db.files()]) > 0
	})
}
