package reviews

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/internal/util/prose"
	"github.com/gitswarm/gitswarm/internal/util/shorten"
)

const (
	maxRows     = 8   // of each list and table
	maxNameSize = 100 // bytes
)

// NoRollbackLabel on a pull request accepts that a rollback would not work. Without it, the upgrade of a third party's
// application could never be merged.
const NoRollbackLabel = "no-rollback"

// withRehearsal returns the result of a commit whose preview has the given one.
func (r Running) withRehearsal(p PullRequest, preview result) result {
	switch rehearsal := r.Rehearsal; {
	case rehearsal.Phase() == previewenv.Rehearsing:
		preview.state, preview.summary = Pending, "rehearsing"
	case rehearsal.Migration == previewenv.MigrationFailed:
		preview.state, preview.summary = Failure, "the migration failed"
	case rehearsal.Migration == previewenv.Unhealthy:
		preview.state, preview.summary = Failure, "did not become healthy in its rehearsal"
	case rehearsal.Migration == previewenv.NotRendered:
		preview.state, preview.summary = Failure, "could not be rehearsed; run `gitswarm preview inspect` to see why"
	case rehearsal.Migration == previewenv.SeedWithheld:
		preview.state, preview.summary = Failure, "its rehearsal got no data; run `gitswarm preview inspect` to see why"
	case rehearsal.RollbackFails() && !p.NoRollback:
		preview.state, preview.summary = Failure, "a rollback would not work; to accept that, add the label "+NoRollbackLabel
	case rehearsal.RollbackFails():
		preview.summary += ", but a rollback would not work"
	case r.missesRehearsal():
		preview.summary += ", but not rehearsed"
	}
	return preview
}

// missesRehearsal reports whether the preview has data whose source is gone, so that there is nothing to rehearse on.
func (r Running) missesRehearsal() bool {
	return r.Rehearsal.Migration == previewenv.NoSeed && len(r.Data.In(previewenv.Seeded)) > 0
}

// dataParagraphs returns what the comment says about a preview's data and its rehearsal.
func (s State) dataParagraphs(preview Running) []string {
	if preview.Untrusted {
		return []string{"It starts without data, because it has run a commit that may come from a fork."}
	}
	r, inspect := preview.Rehearsal, s.command("inspect", preview.Name)
	details := "Run " + inspect + " for details."
	if r.Logs != "" {
		details = "Run `gitswarm logs " + string(r.Logs) + "` for its output, and " + inspect + " for details."
	}
	switch phase := r.Phase(); {
	case r.Migration == previewenv.SeedWithheld:
		return []string{dataText(preview.Data, preview.Data), s.withheldText(preview)}
	case preview.missesRehearsal():
		return []string{
			dataText(preview.Data, r.Data),
			"**The migration was not rehearsed**, because the data's environment has no data for this commit's volumes.",
		}
	case phase == previewenv.NoRehearsal:
		return []string{dataText(preview.Data, preview.Data)}
	case phase == previewenv.Rehearsing:
		text := "**The migration is being rehearsed** on a fresh copy of the data."
		if r.Waiting != "" {
			text = "**The rehearsal of the migration is waiting** for " + strings.TrimSuffix(r.Waiting, ".") + "."
		}
		return []string{dataText(preview.Data, preview.Data), text}
	}
	return []string{dataText(r.Data, preview.Data), migrationText(r, details), tablesText(r), rollbackText(r, details, inspect)}
}

// withheldText explains why a rehearsal did not get the data that its preview has.
func (s State) withheldText(preview Running) string {
	var reasons []string
	for _, v := range preview.Rehearsal.Data.Withheld(preview.Data) {
		reasons = append(reasons, "- "+strings.TrimSuffix(v.Reason, ".")+".")
	}
	return "**The migration was not rehearsed**, because a volume no longer gets its data:\n\n" +
		strings.Join(reasons[:min(len(reasons), maxRows)], "\n") + "\n\n" +
		"Fix that, and then push a commit or apply the preview again. To continue without that data, run " +
		s.command("reset", preview.Name) + "."
}

// dataText describes the backups that were loaded, and the volumes that start without one. Times are absolute,
// so that the comment stays true without edits.
func dataText(loaded, preview previewenv.Data) string {
	var seeds, lines []string
	for _, v := range loaded.In(previewenv.Seeded) {
		masking := map[bool]string{true: "masked", false: "not masked"}[v.Masked]
		seeds = append(seeds, fmt.Sprintf("%s (%s, %s) from the backup of %s",
			code(v.From.Shown()), bytesize.Text(v.Size), masking, v.Taken.UTC().Format("2006-01-02 15:04 UTC")))
	}
	if len(seeds) > 0 {
		lines = append(lines, "**Data:** "+prose.List(seeds, maxRows)+".")
	}
	for _, v := range preview.In(previewenv.Empty) {
		if v.Reason != "" && len(lines) < maxRows {
			lines = append(lines, "Volume "+code(v.ID.Shown())+" starts empty: "+strings.TrimSuffix(v.Reason, ".")+".")
		}
	}
	return strings.Join(lines, "\n\n")
}

func migrationText(r previewenv.Rehearsal, details string) string {
	var steps []string
	for _, step := range r.Steps {
		text := code(string(step.Service))
		switch {
		case step.Failed && step.Took == 0:
			text += " failed"
		case step.Failed:
			text += " failed after " + duration(step.Took)
		case step.Took == 0: // it ended before its node had reported the start
			text += " ended at once"
		default:
			text += " took " + duration(step.Took)
		}
		if step.Failed {
			steps = slices.Insert(steps, 0, text) // so that it is not cut off
		} else {
			steps = append(steps, text)
		}
	}
	ran := prose.List(steps, maxRows)
	switch {
	case r.Migration == previewenv.NotRendered:
		return "**The migration could not be rehearsed**, because the commit was refused. " + details
	case r.Migration == previewenv.MigrationFailed:
		return "**The migration failed:** " + ran + ". " + details
	case r.Migration == previewenv.Unhealthy && len(steps) > 0:
		return "**The new release did not become healthy**, although its migration ran: " + ran + ". " + details
	case r.Migration == previewenv.Unhealthy:
		return "**The new release did not become healthy** on this data. If it migrates when it starts, that may have failed. " + details
	case len(steps) > 0:
		return "**The migration succeeded:** " + ran + "."
	case r.Took == 0:
		return "**No migration ran**, because the commit changes no container."
	}
	return "**The rollout succeeded** in " + duration(r.Took) + ", which includes any migration at startup. It ran no `pre_start` step or job."
}

func tablesText(r previewenv.Rehearsal) string {
	var lines []string
	for _, table := range r.Tables[:min(len(r.Tables), maxRows)] {
		blocked, effect := "", ""
		if table.Blocks != "" {
			blocked = table.Blocks + " for " + duration(table.Locked)
		}
		if table.WritesBlocked > 0 {
			blocked += ", writes for " + duration(table.WritesBlocked)
		}
		if table.Dropped {
			effect = "**dropped**"
		} else if table.Rewritten {
			effect = "**rewritten**"
		}
		lines = append(lines, fmt.Sprintf("| %s | %s | %s | %s |", code(table.Name), bytesize.Text(table.Size), blocked, effect))
	}
	if len(lines) > 0 {
		lines = slices.Insert(lines, 0, "| Table | Size | Blocked | Change |", "|---|---|---|---|")
	}
	if len(r.Tables) > maxRows {
		lines = append(lines, "", "Further tables were affected, with shorter locks.")
	}
	switch {
	case r.Unobserved:
		lines = append(lines, "", "PostgreSQL could not be observed throughout, so locks and rewrites may have gone unnoticed.")
	case r.Observed && len(r.Tables) == 0 && r.Took > 0:
		lines = append(lines, "No table was rewritten, and none was locked for long enough to be noticed.",
			"Locks on rows, such as those of a long `UPDATE`, are not measured.")
	}
	return strings.TrimSpace(strings.Join(lines, "\n"))
}

func rollbackText(r previewenv.Rehearsal, details, inspect string) string {
	var names []string
	for _, release := range r.Releases {
		names = append(names, fmt.Sprintf("`%s` at `%s`", release.Stack, short(release.Revision.Commit())))
	}
	release, unchecked := "running release ("+prose.List(names, maxRows)+")", "**A rollback was not checked**, because "
	if r.Migration != previewenv.Worked {
		return ""
	}
	switch cmp.Or(r.Rollback, r.Baseline) {
	case previewenv.NoRelease:
		return unchecked + "the data's environment runs none of these stacks."
	case previewenv.NotRendered:
		return unchecked + "the " + release + " could not be deployed as a preview. Run " + inspect + " for details."
	case previewenv.Unchanged:
		return unchecked + "the commit replaces no service of the " + release + "."
	case previewenv.Upgraded:
		return "**A rollback would not work.** The commit upgrades PostgreSQL, and the version of the " + release + " cannot read the new data."
	case previewenv.Worked:
		return "**A rollback would work**, as far as a rollout can tell. The " + release + " was started on the migrated data:\n\n" + checksText(r.Checks)
	}
	if r.Rollback == "" {
		return unchecked + "the " + release + " did not start on this data even before the migration. Run " + inspect + " for details."
	}
	failed := slices.DeleteFunc(slices.Clone(r.Checks), func(c previewenv.Check) bool { return !c.Failed })
	return "**A rollback would not work.** The " + release + " fails on the migrated data, as its replicas may during the rollout. " +
		strings.TrimSpace(details+"\n\n"+checksText(failed))
}

func checksText(checks []previewenv.Check) string {
	var lines []string
	for _, check := range checks[:min(len(checks), maxRows)] {
		var requests []string
		for _, request := range check.Requests {
			requests = append(requests, code(request))
		}
		text, asked := "", prose.List(requests, maxRows)
		switch {
		case check.Job:
			text = "failed; `gitswarm rollback` runs it again"
		case check.Failed && check.RequestsFailed:
			text = "returned server errors for " + cmp.Or(asked, "its requests")
		case check.Failed && check.HealthCheck:
			text = "exited, or did not pass its health check"
		case check.Failed:
			text = "did not keep running"
		case check.HealthCheck && asked != "":
			text = "passed its health check, and responded to " + asked + " without a server error"
		case check.HealthCheck:
			text = "passed its health check; no request was sent to it"
		case asked != "":
			text = "responded to " + asked + " without a server error; it has no health check"
		default:
			text = "kept running; nothing else was checked, because it has no health check and no request was sent to it"
		}
		lines = append(lines, "- "+code(string(check.Service))+" "+text+".")
	}
	if len(checks) > maxRows {
		lines = append(lines, fmt.Sprintf("- %d more", len(checks)-maxRows))
	}
	return strings.Join(lines, "\n")
}

// code formats a name as a Markdown code span that it cannot leave, even in a table.
func code(name string) string {
	return "`" + strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) || strings.ContainsRune("`|\\<", r) {
			return '?'
		}
		return r
	}, shorten.Bytes(name, maxNameSize)) + "`"
}

func duration(d time.Duration) string {
	switch {
	case d < 100*time.Millisecond:
		return "under 0.1 s"
	case d < 10*time.Second:
		return fmt.Sprintf("%.1f s", d.Seconds())
	case d < 2*time.Minute:
		return fmt.Sprintf("%.0f s", d.Seconds())
	}
	return fmt.Sprintf("%.0f min", d.Minutes())
}

// The pending stages of a commit that are not phases of its preview.
const (
	loadingData = "loading data"
	rehearsing  = "rehearsing"
)

// stage returns what the commit status waits for. A rehearsal includes a start of the same commit, and
// ends with a verdict on it.
func (r Running) stage() string {
	switch state := r.state(); {
	case state.Cause == previewenv.LoadingData:
		return loadingData
	case state.Phase != previewenv.Building && r.Rehearsal.Phase() == previewenv.Rehearsing:
		return rehearsing
	default:
		return string(state.Phase)
	}
}
