package dispatcher

import (
	"testing"

	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestNodesLearnThePhaseOfTheStackThatAPreviewWaitsFor(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		accept := func(stack swarm.StackName, unbuilt bool, problem *swarm.Problem) {
			m.propose(store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{{
				Name: stack, Head: swarm.Rendered{Revision: "fix@sha1:3f2c91a", Content: "sha256:1", Unbuilt: unbuilt},
				Preview: &swarm.Preview{Name: "pr-1", Source: "git"}, Problem: problem,
			}}}})
		}
		accept("pr-1-shop", false, nil)
		accept("pr-1-data", true, nil)
		record, _ := m.store.View().Stack("pr-1-shop")
		m.propose(store.Command{Decide: &store.Decide{
			Decision:  swarm.Decision{Stack: record.Name, Version: record.Version},
			Endpoints: []swarm.Endpoint{{Service: "pr-1-shop/web", Routes: []swarm.Route{{Name: "web", Port: 80}}}},
		}})
		node := m.joinAs("n2", previewenv.Level)
		sees := func(phase previewenv.Phase) func() bool {
			return func() bool {
				services := node.now().Assignment.Services
				if len(services) != 1 || services[0].Preview == nil {
					return false
				}
				got := services[0].Preview
				return got.Name == "pr-1" && got.Commit == "3f2c91a" && got.Phase == string(phase) && got.Command == "gitswarm logs --build pr-1-data"
			}
		}
		within(t, "the node knows of the build", sees(previewenv.Building))
		accept("pr-1-data", true, &swarm.Problem{Kind: swarm.ProblemBuildFailed})
		within(t, "the node knows of the failure", sees(previewenv.Failed))

		m.propose(store.Command{Operate: &store.Operate{Stack: "pr-1-shop", Scale: map[string]int{"web": 0}}})
		within(t, "the node expects no replica of a service that is scaled to zero", func() bool {
			return node.now().Assignment.Services[0].Preview.Phase == string(previewenv.Stopped)
		})

		older := m.joinAs("n3", previewenv.Level-1)
		within(t, "an older node has only the route", func() bool {
			services := older.now().Assignment.Services
			return len(services) == 1 && len(services[0].Routes) == 1 && services[0].Preview == nil
		})
	})
}

func TestVisitorsAreNotToldThatAPreviewWithoutDataIsHealthy(t *testing.T) {
	head := swarm.Rendered{Revision: "fix@sha1:3f2c91a", Content: "sha256:1"}
	stack := swarm.StackRecord{Name: "pr-1-shop", Head: head, Accepted: head, Healthy: head, Rollout: swarm.Rollout{ID: 1, To: head, Phase: swarm.PhaseHealthy}}
	for state, want := range map[previewenv.VolumeState]previewenv.Phase{
		previewenv.Loading: previewenv.Starting, previewenv.LoadFailed: previewenv.Failed, previewenv.Seeded: previewenv.StateOf(stack).Phase,
	} {
		preview := previewenv.Preview{Name: "pr-1", Stacks: []swarm.StackRecord{stack}, Data: previewenv.Data{Volumes: []previewenv.Volume{{State: state}}}}
		got := assignedPreview(preview, stack)
		if got.Phase != string(want) || (got.Command == "gitswarm preview inspect pr-1") == (state == previewenv.Seeded) {
			t.Errorf("with %s data, visitors see %+v, want phase %s", state, got, want)
		}
	}
}
