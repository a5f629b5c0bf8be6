package status

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestMovedTagIsReportedWithRemedy(t *testing.T) {
	at := rendered("aaaa")
	snap := oneStackOf(swarm.StackRecord{Head: at, Accepted: at, Healthy: at, Rollout: swarm.Rollout{ID: 1, To: at, Phase: swarm.PhaseHealthy}}, runningTask("aaaa", swarm.TaskHealthy))
	snap.Now = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	service := swarm.Service{Name: "web", Spec: "of aaaa", Mode: swarm.Replicated, Replicas: 1, Image: swarm.ImageFacts{Manifest: "sha256:1"}}
	service.Task.Image = "web:1"
	snap.Content = func(swarm.Digest) (*swarm.Stack, bool) {
		return &swarm.Stack{Services: []swarm.Service{service}}, true
	}
	for digest, want := range map[swarm.Digest]int{"": 0, "sha256:1": 0, "sha256:2": 1} {
		snap.Tag = func(image string) (swarm.Digest, bool) { return digest, digest != "" && image == "web:1" }
		problems := New(snap).Problems
		if len(problems) != want {
			t.Fatalf("registry digest %q: got problems %+v", digest, problems)
		}
		if wantProblem := (Problem{
			ID: "image-outdated:shop", Code: codeImageOutdated, Severity: Info, Stack: "shop",
			Kind: "HOLD", Subject: "shop", Text: "a newer image is available for web:1", Command: "gitswarm restart shop --pull",
			Action: updateImages("shop"),
		}); want == 1 && problems[0] != wantProblem {
			t.Errorf("unexpected problem %+v", problems[0])
		}
	}
}
