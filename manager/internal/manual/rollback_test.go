package manual

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestDefaultTargetHasNeitherFailedNorBeenRolledBack(t *testing.T) {
	revision := func(name string) swarm.Rendered {
		return swarm.Rendered{Revision: swarm.Revision("main@sha1:" + name), Content: swarm.Digest(name)}
	}
	for name, c := range map[string]struct {
		head, accepted, healthy string
		rollouts                string // oldest first; one that ends in ! was rolled back automatically
		manual, failed          string
		want                    string // empty for an error
	}{
		"first rollback":                  {"c", "c", "c", "a b c", "", "", "b"},
		"second, before the first begins": {"c", "b", "c", "a b c", "c", "", ""},
		"second, after the first":         {"c", "b", "b", "a b c b", "c", "", ""},
		"after an automatic one":          {"c", "c", "b", "a b c!", "", "c", "b"},
		"second after an automatic one":   {"c", "b", "b", "a b c! b", "c", "", ""},
		"second during a suspension":      {"c", "a", "b", "a b", "c", "", ""},
		"after the rollback has failed":   {"c", "b", "c", "a b c b!", "c", "b", ""},
		"after a later commit":            {"d", "d", "d", "a b c b d", "c", "", "b"},
		"past a revision that has failed": {"d", "d", "d", "a b c b! d", "c", "b", "a"},
	} {
		record := swarm.StackRecord{Name: "shop", Head: revision(c.head), Accepted: revision(c.accepted), Healthy: revision(c.healthy)}
		for word := range strings.FieldsSeq(c.rollouts) {
			content, failed := strings.CutSuffix(word, "!")
			record.Rollout = swarm.Rollout{To: revision(content), Phase: swarm.PhaseHealthy}
			if failed {
				record.Rollout.Phase = swarm.PhaseRolledBack
			}
			record.History = append([]swarm.Ended{{To: record.Rollout.To, Phase: record.Rollout.Phase}}, record.History...)
		}
		for _, content := range strings.Fields(c.manual + " " + c.failed) {
			left := revision(content)
			record.Quarantine = append(record.Quarantine, swarm.Quarantined{Content: left.Content, Revision: left.Revision, Manual: content == c.manual})
		}
		if got, err := RollbackTarget(record, ""); string(got.Content) != c.want || (err == nil) != (c.want != "") {
			t.Errorf("%s: got %q, %v; want %q", name, got.Content, err, c.want)
		}
	}
}
