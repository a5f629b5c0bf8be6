package arch

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// readsCopyRecords matches code that reads the sources from which package copies derives its list.
var readsCopyRecords = regexp.MustCompile(strings.Join([]string{
	`(Volumes|[rR]eport|VolumeReport\{\}\))\.Aside\b`,
	`\bUnrecordedCopies\(`,
	`\.Former\([a-z]`,
	`[sS]tandby\.(Usable\(|Taken\b)`,
	`\.Standby(Complete|Outdated)\(`,
	`\.Good\(\)|\bBackup\.Good\b`,
	`\.[bB]ackupsOf\(|([vV]iew|View\(\))\.Backups\(\)`,
}, "|"))

// copyRecordReaders lists who may do so, by reason. An entry that ends in a slash covers a directory.
var copyRecordReaders = map[string][]string{
	"define the records, derive the list, or collect its input": {
		"swarm/", "internal/copies/", "manager/status/copies.go", "manager/status/empty_start.go", "internal/site/volumes.go",
	},
	"store the records, or exchange them with nodes and buckets": {
		"manager/store/", "manager/dispatcher/assign.go", "nodeagent/", "internal/offsite/layout.go", "manager/internal/backuptarget/",
		"manager/volumebackup/node_import.go", "manager/volumebackup/undo.go",
	},
	"run backups and drills, or wait for them": in("manager/volumebackup/", "backup.go", "backup_set.go", "budget.go", "cancel.go", "drill.go", "drill_result.go",
		"default_schedule.go", "schedule.go", "source.go", "volumebackup.go", "window.go", "write.go",
	),
	"upload, relocate and delete backups": in("manager/volumebackup/", "identity.go", "loss.go", "offsite.go", "offsite_upkeep.go", "policy.go",
		"default_space.go", "offsite_copy.go", "relocate.go", "remove.go", "retention.go", "storage.go",
	),
	"keep standby copies up to date": in("manager/internal/standby/", "groups.go", "simulate.go", "sweep.go", "sync.go", "usage.go"),
	"judge how backups and syncs are going, including attempts that left no copy": {
		"manager/status/data_checks_backup.go", "manager/status/data_checks_standby.go", "manager/status/protection.go",
		"manager/internal/recoverypoint/step.go", "manager/volumes/sync.go", "manager/api/backups.go",
	},
	"show the records as they are, in released responses": in("manager/status/", "aside.go", "backups.go", "volumes.go"),
	"ask only which volumes have records": {
		"manager/volumebackup/restore_plan.go", "manager/api/volume_undo.go", "manager/internal/repovolume/repovolume.go",
	},
	"keep the released effect of `volume abandon`, which undoes the last move": {
		"manager/internal/volumeops/volumes.go", "manager/api/volumes.go",
	},
}

func in(directory string, files ...string) (paths []string) {
	for _, file := range files {
		paths = append(paths, directory+file)
	}
	return paths
}

func TestDataIsChosenFromTheListOfCopies(t *testing.T) {
	allowed := slices.Concat(slices.Collect(maps.Values(copyRecordReaders))...)
	readers := filesMatching(t, readsCopyRecords)
	for _, file := range readers {
		if !slices.ContainsFunc(allowed, func(prefix string) bool { return strings.HasPrefix(file, prefix) }) {
			t.Errorf("%s reads the records of a volume's copies; choose from copies.Of, so that all features agree on which data is newest. "+
				"If it only maintains the records, add it to copyRecordReaders", file)
		}
	}
	for _, prefix := range slices.Sorted(slices.Values(allowed)) {
		if !slices.ContainsFunc(readers, func(file string) bool { return strings.HasPrefix(file, prefix) }) {
			t.Errorf("%s no longer reads the records of copies; remove it from copyRecordReaders", prefix)
		}
	}
}
