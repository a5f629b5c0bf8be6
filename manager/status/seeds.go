package status

import "fmt"

var codeMaskFailed = define(Definition{
	Code: "mask-failed", Kind: "WARN", Severity: Warning,
	Meaning: "A backup could not be masked, so previews and other environments get no data from it.",
	Remedy: "Try the mask on a scratch copy with `gitswarm volume open`, and push a fix. " +
		"If the mask needs a newer schema than the backup has, run `gitswarm volume backup`.",
})

// maskProblems reports the volumes whose last seed failed at its mask.
func (s Snapshot) maskProblems() (found []Problem) {
	for _, r := range s.examined() {
		if len(r.Drills) == 0 {
			continue
		}
		for _, p := range s.protectedVolumes(r) {
			if why, volume := r.Drills[p.id].SeedProblem, s.shown(p.id); why != "" {
				found = append(found, Problem{
					Code: codeMaskFailed, Stack: r.Name, Subject: volume, Action: commandOnly("gitswarm volume open " + volume),
					Text: fmt.Sprintf("its mask failed, so other environments get none of its data: %s. Try the mask on a copy "+
						"of the backup; if it needs a newer schema, run `gitswarm volume backup %s`", why, volume),
				})
			}
		}
	}
	return found
}
