package swarm

// The kinds of failure of a backup that had completed. Its record keeps the location of its last
// copy, which may return or be repaired.
const (
	BackupMissing BackupFailure = "missing"
	BackupCorrupt BackupFailure = "corrupt"
)

// RestoreBackupLost is the failure of a restore whose backup turned out to be missing or corrupt.
// The backup's own record says which.
const RestoreBackupLost RestoreFailure = "backup-lost"

// Lost reports whether the backup completed, but has no intact copy anymore. It is not Good.
func (b Backup) Lost() bool { return b.Failure == BackupMissing || b.Failure == BackupCorrupt }
