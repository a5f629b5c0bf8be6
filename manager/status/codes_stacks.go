package status

import (
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// updateAlertDelay outlasts a registry's hourly rate limit.
const updateAlertDelay = 2 * time.Hour

// The codes of problems with sources, commits and services.
var (
	codeSourceUnreadable = define(Definition{
		Code: "source-unreadable", Kind: "GIT", Severity: Warning, Event: swarm.NewsUnreadable, Delay: WaitingAlertDelay,
		Meaning: "The repository cannot be fetched, or its newest commit is invalid as a whole.",
		Remedy: "Check the URL, the credentials and `gitswarm.yaml` with `gitswarm source inspect`. What runs " +
			"is not affected.",
	})
	codeSourceSuspended = define(Definition{
		Code: "source-suspended", Kind: "HOLD", Severity: Info,
		Meaning: "The source is suspended, so no commit is deployed.",
		Remedy:  "`gitswarm source inspect` shows why, and how to continue.",
	})
	codeSourceRemoved = define(Definition{
		Code: "source-removed", Kind: "HOLD", Severity: Info,
		Meaning: "The stack's source was removed, so no commit is deployed.",
		Remedy:  "Add the repository again, or remove its stacks with `gitswarm source rm --purge`.",
	})
	codeFilesSkipped = define(Definition{
		Code: "files-skipped", Kind: "HOLD", Severity: Info,
		Meaning: "Files that look like stacks were skipped.",
		Remedy:  "`gitswarm source inspect` gives the reason for each file.",
	})
	codeForgeUnavailable = define(Definition{
		Code: "forge-unavailable", Kind: "HOLD", Severity: Warning,
		Meaning: "Commit statuses or pull request features are enabled but do not work.",
		Remedy:  "Check the API token with `gitswarm source inspect`.",
	})
	codeRefreshFailed = define(Definition{
		Code: "refresh-failed", Kind: "WARN", Severity: Warning,
		Meaning: "The scheduled refresh of an environment's data has failed, or lacks a grant.",
		Remedy:  "Fix the cause, and run the suggested command.",
	})
	codeCommitRefused = define(Definition{
		Code: "commit-refused", Kind: "DENY", Severity: Warning, Event: swarm.NewsRefused, Delay: immediately,
		Meaning: "The newest commit is invalid, or policy denies it.",
		Remedy:  "Fix the file and line that `gitswarm inspect` shows, and push.",
	})
	codeApprovalNeeded = define(Definition{
		Code: "approval-needed", Kind: "ASK", Severity: Warning, Event: swarm.NewsApproval, Delay: immediately,
		Meaning: "The newest commit needs an approval.",
		Remedy:  "Review it with `gitswarm plan`, then run `gitswarm approve`.",
	})
	codeStackReinterpreted = define(Definition{
		Code: "stack-reinterpreted", Kind: "ASK", Severity: Info,
		Meaning: "This version of gitswarm reads the stack's files differently. The stack runs unchanged.",
		Remedy:  "Review the difference, then approve it or push a commit.",
	})
	codeCommitWaiting = define(Definition{
		Code: "commit-waiting", Kind: "WAIT", Severity: Warning, Event: swarm.NewsWaiting, Delay: WaitingAlertDelay,
		Meaning: "A commit waits for an image, a secret, capacity, a port or another stack.",
		Remedy:  "Provide what the message names. The rollout then starts automatically.",
	})
	codeCommitHeld = define(Definition{
		Code: "commit-held", Kind: "WAIT", Severity: Info,
		Meaning: "A commit waits for a deployment window.",
		Remedy:  "Wait, or deploy it now with `gitswarm stack expedite`.",
	})
	codeCommitBlocked = define(Definition{
		Code: "commit-blocked", Kind: "HOLD", Severity: Warning, Event: swarm.NewsWaiting, Delay: WaitingAlertDelay,
		Meaning: "A commit waits for another stack that needs a commit or an operator.",
		Remedy:  "Fix that stack first.",
	})
	codeBuildRunning = define(Definition{
		Code: "build-running", Kind: "ROLL", Severity: Info,
		Meaning: "The images of the newest commit are being built.",
		Remedy:  "Follow the build with `gitswarm logs --build -f`.",
	})
	codeBuildBlocked = define(Definition{
		Code: "build-blocked", Kind: "WAIT", Severity: Warning, Event: swarm.NewsWaiting, Delay: WaitingAlertDelay,
		Meaning: "A build cannot start, or its image cannot be copied.",
		Remedy:  "Check with `gitswarm node ls` that a node can build.",
	})
	codeBuildFailed = define(Definition{
		Code: "build-failed", Kind: "FAIL", Severity: Warning, Event: swarm.NewsFailed, Delay: immediately,
		Meaning: "A build failed, so nothing was changed.",
		Remedy:  "Read `gitswarm logs --build` and push a fix.",
	})
	codeRolloutRunning = define(Definition{
		Code: "rollout-running", Kind: "ROLL", Severity: Info,
		Meaning: "A rolling update is in progress.",
		Remedy:  "Wait for it with `gitswarm status --wait`.",
	})
	codeRolledBack = define(Definition{
		Code: "rolled-back", Kind: "FAIL", Severity: Warning, Event: swarm.NewsRolledBack, Delay: immediately,
		Meaning: "A rollout failed, and the last healthy revision runs again.",
		Remedy:  "Read the failed revision's logs and push a fix, or run `gitswarm retry`.",
	})
	codeRolledBackManually = define(Definition{
		Code: "rolled-back-manually", Kind: "HOLD", Severity: Info,
		Meaning: "An operator rolled the stack back.",
		Remedy:  "Push a fix, or run `gitswarm retry`.",
	})
	codeRolloutFailed = define(Definition{
		Code: "rollout-failed", Kind: "FAIL", Severity: Critical, Event: swarm.NewsFailed, Delay: immediately,
		Meaning: "A rollout failed and was not rolled back.",
		Remedy:  "Read the failed revision's logs and push a fix.",
	})
	codeRolloutPaused = define(Definition{
		Code: "rollout-paused", Kind: "HOLD", Severity: Warning, Event: swarm.NewsFailed, Delay: immediately,
		Meaning: "A rollout failed and is paused.",
		Remedy:  "Push a fix, or run `gitswarm rollback` or `gitswarm retry`.",
	})
	codeReplicasOutdated = define(Definition{
		Code: "replicas-outdated", Kind: "FAIL", Severity: Warning,
		Meaning: "Some replicas still run an earlier revision, because their replacements failed.",
		Remedy:  "Read the service's logs and push a fix.",
	})
	codePreStartFailed = define(Definition{
		Code: "pre-start-failed", Kind: "FAIL", Severity: Warning,
		Meaning: "A `pre_start` step fails, or a one-shot service after a restore, so a replica cannot start.",
		Remedy:  "Read the logs. A step is retried automatically. After a restore, undo it or pass `--skip-pre-start`.",
	})
	codeStackSuspended = define(Definition{
		Code: "stack-suspended", Kind: "HOLD", Severity: Info,
		Meaning: "The stack does not follow git, because it was suspended or applied manually.",
		Remedy:  "Run the command that the message names, usually `gitswarm stack resume`.",
	})
	codeStackStopped = define(Definition{
		Code: "stack-stopped", Kind: "HOLD", Severity: Info,
		Meaning: "An operator stopped the stack.",
		Remedy:  "Run `gitswarm start`.",
	})
	codeVariablesPending = define(Definition{
		Code: "variables-pending", Kind: "HOLD", Severity: Info,
		Meaning: "Changed variables are not deployed yet.",
		Remedy:  "Run the command that the message names.",
	})
	codeStackDown = define(Definition{
		Code: "stack-down", Kind: "DOWN", Severity: Critical, Event: swarm.NewsDown,
		Meaning: "The stack serves nothing.",
		Remedy:  "`gitswarm ps` and `gitswarm logs` show why its replicas do not run.",
	})
	codeStackDegraded = define(Definition{
		Code: "stack-degraded", Kind: "DOWN", Severity: Warning, Event: swarm.NewsDegraded,
		Meaning: "The stack lacks replicas.",
		Remedy:  "`gitswarm ps` and `gitswarm logs` show why they do not run.",
	})
	codePlannedStop = define(Definition{
		Code: "planned-stop", Kind: "WAIT", Severity: Info,
		Meaning: "A service is stopped while its volume is backed up, restored or moved.",
		Remedy:  "Wait. It starts again automatically.",
	})
	codeAwaitingWriter = define(Definition{
		Code: "awaiting-writer", Kind: "WAIT", Severity: Info,
		Meaning: "A replica cannot start until the previous writer of its data has stopped.",
		Remedy:  "Wait. If the old container's node is down, bring it back or remove it.",
	})
	codeRouteClosed = define(Definition{
		Code: "route-closed", Kind: "DENY", Severity: Critical, Event: swarm.NewsDegraded,
		Meaning: "A route rejects all requests, because its configuration is invalid or unsupported.",
		Remedy:  "Fix what `gitswarm route ls` names, and push.",
	})
	codeRouteMaintenance = define(Definition{
		Code: "route-maintenance", Kind: "HOLD", Severity: Info,
		Meaning: "A route is in maintenance mode.",
		Remedy:  "Turn off `x-gitswarm.http.maintenance` and push.",
	})
	codeDomainConflict = define(Definition{
		Code: "domain-conflict", Kind: "WAIT", Severity: Warning,
		Meaning: "Another stack owns a route's domain.",
		Remedy:  "Remove the route from one of the stacks. `gitswarm route ls` shows the owner.",
	})
	codeQuorumLost = define(Definition{
		Code: "quorum-lost", Kind: "DOWN", Severity: Critical,
		Meaning: "A quorum group has lost the majority of its members.",
		Remedy:  "Bring the missing members back. `gitswarm ps` shows where they were.",
	})
	codeQuorumNoSpare = define(Definition{
		Code: "quorum-no-spare", Kind: "WARN", Severity: Warning,
		Meaning: "A quorum group would lose its majority with one more member.",
		Remedy:  "Bring the missing members back before any maintenance.",
	})
	codeSharedNode = define(Definition{
		Code: "shared-node", Kind: "WARN", Severity: Warning,
		Meaning: "Replicas that should survive the loss of a node share one.",
		Remedy:  "Run the command that the message names, or add a node.",
	})
	codeSharedZone = define(Definition{
		Code: "shared-zone", Kind: "WARN", Severity: Warning,
		Meaning: "Replicas that should survive the loss of a zone share one.",
		Remedy:  "Run the command that the message names.",
	})
	codeCronFailed = define(Definition{
		Code: "cron-failed", Kind: "FAIL", Severity: Warning, Event: swarm.NewsCronFailed,
		Meaning: "The last run of a cron job failed.",
		Remedy:  "Read its logs. The next successful run clears the problem.",
	})
	codeCronOverdue = define(Definition{
		Code: "cron-overdue", Kind: "WAIT", Severity: Warning, Event: swarm.NewsCronOverdue,
		Meaning: "A run of a cron job had not finished when the next one was due.",
		Remedy:  "Read its logs, and stop the run or lengthen the schedule.",
	})
	codeCronBlocked = define(Definition{
		Code: "cron-blocked", Kind: "WAIT", Severity: Warning, Event: swarm.NewsCronOverdue,
		Meaning: "A run of a cron job is due but cannot start.",
		Remedy:  "Provide the node or the resource that the message names.",
	})
	codeImageOutdated = define(Definition{
		Code: "image-outdated", Kind: "HOLD", Severity: Info,
		Meaning: "An image tag points to a newer image than the one that runs.",
		Remedy:  "Deploy it with `gitswarm restart --pull`.",
	})
	codeImageUpdatePending = define(Definition{
		Code: "image-update-pending", Kind: "HOLD", Severity: Info,
		Meaning: "The pull request of an image update is open.",
		Remedy:  "Merge or close it.",
	})
	codeImageUpdateFailed = define(Definition{
		Code: "image-update-failed", Kind: "WARN", Severity: Warning, Event: swarm.NewsUpdateFailed, Delay: updateAlertDelay,
		Meaning: "Image updates cannot be checked or proposed.",
		Remedy:  "Fix what `gitswarm image outdated --refresh` reports.",
	})
)
