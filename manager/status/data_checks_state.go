package status

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// stateRetryGrace delays the alert about a failed state backup, so that a retry can succeed first.
const stateRetryGrace = 30 * time.Second

// StateBackup is the API view of the backups of the cluster's state to one backup target.
type StateBackup struct {
	Target  string     `json:"target"`
	Taken   *time.Time `json:"taken,omitempty" doc:"of the newest successful backup; absent if there is none"`
	Problem string     `json:"problem,omitempty" doc:"why the last attempt failed"`
}

// stateBackups returns a view for each backup target that the cluster writes to.
func (s Snapshot) stateBackups() (views []StateBackup) {
	for _, target := range s.BackupTargets {
		if state := s.stateBackup(target.Name); !target.ReadOnly {
			views = append(views, StateBackup{Target: target.Name, Taken: optionalTime(state.Taken), Problem: state.Problem})
		}
	}
	return views
}

func (s Snapshot) stateBackup(target string) swarm.StateBackup {
	for _, state := range s.StateBackups {
		if state.Target == target {
			return state
		}
	}
	return swarm.StateBackup{}
}

// stateChecks fails for each target whose last state backup failed or is overdue.
func (s Snapshot) stateChecks() (all []DataCheck) {
	for _, target := range s.BackupTargets {
		if s.SupersededBy != "" && target.Name == s.mainTarget() {
			all = append(all, s.supersededCheck(target.Name))
		}
		if target.ReadOnly || s.Restricted {
			continue
		}
		state := s.stateBackup(target.Name)
		newest := "there is none yet"
		if !state.Taken.IsZero() {
			newest = "the newest is " + s.age(state.Taken) + " old"
		}
		interval := cmp.Or(target.StateInterval, swarm.DefaultStateInterval)
		since := latest(state.Taken, target.Created, state.Recovery.Began)
		c := DataCheck{Kind: CheckStateBackup, Target: target.Name, action: listTargets}
		switch {
		case state.Problem != "":
			c.Event, c.Cause, c.NotBefore = swarm.NewsBackupFailed, state.Problem, since.Add(stateRetryGrace)
			c.Text = fmt.Sprintf("the backup to %s failed (%s)", target.Name, newest)
		case s.Now.Sub(since) > 2*interval+minBackupGrace:
			c.Event, c.Text = swarm.NewsBackupOverdue, fmt.Sprintf("the backup to %s is overdue (%s)", target.Name, newest)
		case !state.Taken.IsZero():
			c.Event = swarm.NewsHealthy
		}
		all = append(all, c)
	}
	return all
}

// mainTarget returns the name of the default backup target, or else of the first one.
func (s Snapshot) mainTarget() string {
	at := slices.IndexFunc(s.BackupTargets, func(t swarm.BackupTarget) bool { return t.Default })
	return s.BackupTargets[max(at, 0)].Name
}

// supersededCheck reports that the cluster was restored elsewhere. It suggests no command that
// changes anything, because only the user knows which of the two is production.
func (s Snapshot) supersededCheck(target string) DataCheck {
	return DataCheck{
		Kind: CheckStateBackup, Target: target, Event: swarm.NewsBackupFailed, Instance: string(s.SupersededBy), action: listNodes,
		Text:  "superseded by a copy restored " + s.age(s.SupersededBy.Began()) + " ago, so this site no longer writes to buckets or git",
		Cause: "shut it down, or undo that with `gitswarm backup target set " + target + " --take-over`",
	}
}

// recoveryProblems reports a state that could not be recovered, that the cluster is a rehearsal, and the
// volumes that are still lost after the whole cluster was restored from a backup target.
func (s Snapshot) recoveryProblems() []Problem {
	found := s.stateCopyProblems()
	if s.Rehearsal {
		found = append(found, Problem{
			Code: codeClusterRehearsal, Subject: "cluster",
			Text: "this is a rehearsal of a restore: backup targets are read-only, and alerts, cron jobs and certificate renewals are off",
		})
	}
	for _, state := range s.StateBackups {
		if n := len(state.Recovering); n > 0 && !s.Restricted {
			found = append(found, Problem{
				Code: codeClusterRestoring, Since: state.Recovery.Began, Subject: "cluster", Action: commandOnly("gitswarm cluster restore --follow"),
				Text: fmt.Sprintf("being restored from %s: %d of %d volumes are not back yet", state.Target, n, max(len(state.Recovery.Volumes), n)),
			})
		}
	}
	return found
}
