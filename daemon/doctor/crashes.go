package doctor

import (
	"errors"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/crash"
)

const (
	crashWindow    = 7 * 24 * time.Hour
	maxDetailLines = 24
)

// examineCrashes warns of the latest unexpected exit of each process.
func examineCrashes(dataDir string, now time.Time) []Finding {
	findings := crashFindings(crash.In(dataDir), now)
	for i := range findings {
		findings[i].Check = "crashes"
	}
	return findings
}

func crashFindings(dir crash.Dir, now time.Time) (findings []Finding) {
	reports, err := dir.List()
	if errors.Is(err, fs.ErrPermission) {
		return []Finding{Warn("sudo gitswarm doctor", "not checked: requires root")}
	}
	if err != nil {
		return []Finding{Warn("", "%v", err)}
	}
	reports = slices.DeleteFunc(reports, func(r crash.Report) bool { return now.Sub(r.At) > crashWindow })
	shown := map[string]bool{}
	if r, ok := dir.Pending(); ok {
		findings, shown[r.Process] = append(findings, crashFinding(r, "fix any error that it names, then start the daemon again")), true
	}
	for _, r := range slices.Backward(reports) {
		if !shown[r.Process] {
			remedy := "to dismiss it, run as root: find " + string(dir) + " -name '*-" + r.Process + ".log*' -delete"
			findings, shown[r.Process] = append(findings, crashFinding(r, remedy)), true
		}
	}
	if len(findings) == 0 {
		return []Finding{Pass("none in the last 7 days")}
	}
	return findings
}

func crashFinding(r crash.Report, remedy string) Finding {
	f := Warn("read "+r.Path+"; "+remedy, "%s: %s", r.At.Local().Format(time.DateTime), r.Summary)
	lines := strings.SplitN(strings.TrimSpace(r.Details), "\n", maxDetailLines+1)
	if len(lines) > maxDetailLines {
		lines[maxDetailLines] = "…"
	}
	f.Details = strings.Join(lines, "\n")
	return f
}
