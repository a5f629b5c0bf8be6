package status

import (
	"fmt"

	"github.com/gitswarm/gitswarm/swarm"
)

// rereadProblems reports stacks whose files this gitswarm version interprets differently from the
// version that deployed them. Those stacks keep running unchanged.
func (s Snapshot) rereadProblems() []Problem {
	var found []Problem
	for _, r := range s.examined() {
		if r.Reread == nil {
			continue
		}
		next := approve(r.Reread.Plan)
		if r.Reread.Plan == "" {
			next = inspectStack(r.Name)
		}
		found = append(found, Problem{Code: codeStackReinterpreted, Stack: r.Name, Subject: string(r.Name), Text: r.Reread.Why, Action: next})
	}
	return found
}

// forgeProblems reports sources whose commit statuses or pull request features are enabled in
// gitswarm.yaml but are not working.
func (s Snapshot) forgeProblems() []Problem {
	var found []Problem
	for _, source := range s.Sources {
		for _, feature := range [][2]string{{"commit_status", source.Unreported}, {"pull_requests", source.Unreviewed}} {
			if key, reason := feature[0], feature[1]; reason != "" {
				found = append(found, Problem{Code: codeForgeUnavailable, Subject: string(source.ID), Text: key + ": " + reason, Action: inspectSource(source.ID)})
			}
		}
	}
	return found
}

// refreshProblems reports the stacks whose scheduled refresh has failed or cannot run.
func (s Snapshot) refreshProblems() []Problem {
	var found []Problem
	for _, source := range s.Sources {
		for _, r := range source.Refreshes {
			if r.Problem.Text != "" {
				found = append(found, Problem{
					Code: codeRefreshFailed, Stack: r.Stack, Subject: string(r.Stack), Action: commandOnly(r.Problem.Command),
					Text: "the scheduled refresh from " + r.Setting.From + " does not work: " + r.Problem.Text,
				})
			}
		}
	}
	return found
}

// skippedFileProblems reports, for each source, the files that look like stacks but were skipped.
func (s Snapshot) skippedFileProblems() []Problem {
	var found []Problem
	for _, source := range s.Sources {
		var files []string
		for _, finding := range source.Status.PassedOver {
			if finding.Class == swarm.Warned && finding.File != "" {
				files = append(files, finding.File)
			}
		}
		if len(files) == 0 {
			continue
		}
		text := fmt.Sprintf("%d files look like stacks but were skipped: %s", len(files), FirstFew(files))
		if len(files) == 1 {
			text = files[0] + " looks like a stack but was skipped"
		}
		found = append(found, Problem{Code: codeFilesSkipped, Subject: string(source.ID), Text: text, Action: inspectSource(source.ID)})
	}
	return found
}
