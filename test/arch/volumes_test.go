package arch

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// readsHold matches code that works out for itself which operation holds a volume.
var readsHold = regexp.MustCompile(`\b(v|volume|old)\.Held\b|\.(Moving|FailingOver|Precopying)\(\)|KeptVolume\.(Moving|FailingOver)|Phase\.Ended\(\).*!r\.Staging\.Drill`)

// deletesVolumes matches a proposal that gives up a volume's data.
var deletesVolumes = regexp.MustCompile(`\bDropVolumes:|\bDiscard: +&store`)

func TestOnlyTheOwnershipPackageSaysWhatHoldsAVolume(t *testing.T) {
	allowed := []string{
		"swarm/", "manager/internal/ownership/",
		// These write an operation's own progress, or pass it to the node.
		"manager/store/", "manager/volumes/sync.go", "manager/internal/standby/failover.go", "manager/dispatcher/assign.go",
	}
	for _, file := range filesMatching(t, readsHold) {
		if !slices.ContainsFunc(allowed, func(prefix string) bool { return strings.HasPrefix(file, prefix) }) {
			t.Errorf("%s reads the state of a volume's operations; call ownership.HoldOn, so that no operation is forgotten", file)
		}
	}
}

func TestWhoeverDeletesAVolumeAsksWhoRefersToIt(t *testing.T) {
	asking := filesMatching(t, regexp.MustCompile(`\.[rR]eferences\(ctx, `))
	exempt := []string{
		"manager/dispatcher/reports.go",    // confirms that a node has carried out a deletion
		"manager/outage.go",                // does the same for the simulated nodes of a fork
		"manager/internal/standby/sync.go", // sets aside what an abandoned failover left on the standby node
	}
	deleting := filesMatching(t, deletesVolumes)
	if len(deleting) == 0 {
		t.Fatal("no file deletes volumes; update deletesVolumes")
	}
	for _, file := range deleting {
		if !slices.Contains(asking, file) && !slices.Contains(exempt, file) && !strings.HasPrefix(file, "manager/store/") {
			t.Errorf("%s deletes volumes without asking ownership.References who refers to them", file)
		}
	}
}

// filesMatching returns the product's source files that match, relative to the module's root.
func filesMatching(t *testing.T, pattern *regexp.Regexp) (found []string) {
	t.Helper()
	root := filepath.Join("..", "..")
	for _, p := range packages(t) {
		if under(p.name(), "test") {
			continue
		}
		files, _ := filepath.Glob(filepath.Join(root, p.name(), "*.go")) // the pattern is valid
		for _, file := range files {
			source, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			if !strings.HasSuffix(file, "_test.go") && pattern.Match(source) {
				found = append(found, p.name()+"/"+filepath.Base(file))
			}
		}
	}
	return found
}
