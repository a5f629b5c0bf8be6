package status

import "github.com/gitswarm/gitswarm/swarm"

// The codes of problems with volumes, backups and other data.
var (
	codeVolumeFaulty = define(Definition{
		Code: "volume-faulty", Kind: "FAIL", Severity: Critical,
		Meaning: "A volume's directory does not contain the expected data.",
		Remedy:  "Mount the missing disk, or take one of the options that `gitswarm status` lists.",
	})
	codeVolumeUnavailable = define(Definition{
		Code: "volume-unavailable", Kind: "DOWN", Severity: Critical,
		Meaning: "A volume is on a node that is down or gone.",
		Remedy:  "Bring the node back, or take one of the options that `gitswarm status` lists.",
	})
	codeFailoverRunning = define(Definition{
		Code: "failover-running", Kind: "WAIT", Severity: Info,
		Meaning: "A volume is failing over to its standby copy.",
		Remedy:  "Wait. Its services start on the other node.",
	})
	codeFailedOver = define(Definition{
		Code: "failed-over", Kind: "WARN", Severity: Warning, Event: swarm.NewsFailover,
		Meaning: "A service started from its standby copy, and may have lost writes.",
		Remedy:  "Check the data. `gitswarm volume inspect` shows where the former node keeps its files.",
	})
	codeStandbyStale = define(Definition{
		Code: "standby-stale", Kind: "WARN", Severity: Warning, Event: swarm.NewsStandbyStale,
		Meaning: "A standby copy is missing or has fallen behind.",
		Remedy:  "Run `gitswarm volume sync`, which reports what is in the way.",
	})
	codeBackupFailed = define(Definition{
		Code: "backup-failed", Kind: "FAIL", Severity: Warning, Event: swarm.NewsBackupFailed,
		Meaning: "A backup of a volume or of the cluster's state failed, or was not uploaded.",
		Remedy:  "Fix the cause that the message names, and back up again.",
	})
	codeBackupOverdue = define(Definition{
		Code: "backup-overdue", Kind: "FAIL", Severity: Warning, Event: swarm.NewsBackupOverdue,
		Meaning: "A scheduled backup or restore drill has not completed in time.",
		Remedy:  "Cancel it if it hangs, and start one manually to see why.",
	})
	codeBackupAtRisk = define(Definition{
		Code: "backup-at-risk", Kind: "WARN", Severity: Warning, Event: swarm.NewsBackupAtRisk,
		Meaning: "The newest backup is only on the volume's own node or on a lost node.",
		Remedy:  "Add a backup target or a node, and back up again.",
	})
	codeDrillFailed = define(Definition{
		Code: "drill-failed", Kind: "FAIL", Severity: Warning, Event: swarm.NewsDrillFailed,
		Meaning: "A backup did not pass its restore drill.",
		Remedy:  "Fix the backup or its check, and run `gitswarm backup verify`.",
	})
	codeRestoreRunning = define(Definition{
		Code: "restore-running", Kind: "WAIT", Severity: Info, Event: swarm.NewsRestoring,
		Meaning: "A volume is being restored.",
		Remedy:  "Follow it with `gitswarm volume inspect`.",
	})
	codeRestoreFailed = define(Definition{
		Code: "restore-failed", Kind: "FAIL", Severity: Critical, Event: swarm.NewsRestoreFailed,
		Meaning: "The restore of a volume failed.",
		Remedy:  "Restore again, or accept the current data with `gitswarm volume backup`.",
	})
	codeImageAtRisk = define(Definition{
		Code: "image-at-risk", Kind: "WARN", Severity: Warning, Event: swarm.NewsImageAtRisk,
		Meaning: "A built or pushed image is on one node or on none.",
		Remedy:  "Bring the nodes back, or push the image again.",
	})
	codeKVLimit = define(Definition{
		Code: "kv-limit", Kind: "WARN", Severity: Warning, Event: swarm.NewsKVLimit,
		Meaning: "A stack is near a limit of the key-value store, or has exceeded one.",
		Remedy:  "Delete keys or sessions, or raise the limit with `gitswarm cluster set`.",
	})
	codeClusterRestoring = define(Definition{
		Code: "cluster-restoring", Kind: "WAIT", Severity: Info,
		Meaning: "The cluster was restored from a backup target, and some volumes are not back yet.",
		Remedy:  "Follow it with `gitswarm cluster restore --follow`.",
	})
	codeClusterRehearsal = define(Definition{
		Code: "cluster-rehearsal", Kind: "HOLD", Severity: Info,
		Meaning: "The cluster is a rehearsal of a restore.",
		Remedy:  "Remove it when the rehearsal is over.",
	})
)
