package status

import (
	"fmt"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Analysis compares the HTTP requests to a service's new and old replicas during a rollout.
type Analysis struct {
	Service     string `json:"service"`
	NewRequests uint64 `json:"newRequests"`
	NewFailed   uint64 `json:"newFailed"`
	OldRequests uint64 `json:"oldRequests"`
	OldFailed   uint64 `json:"oldFailed"`
	Failed      bool   `json:"failed,omitempty" doc:"the new version is significantly worse"`

	CanaryWeight int        `json:"canaryWeight,omitempty" doc:"percentage of requests for the canary, while it awaits promotion"`
	CanaryUntil  *time.Time `json:"canaryUntil,omitempty" doc:"when the canary is promoted automatically"`
}

// Canaries returns the services whose canary is starting or serving, and can be promoted.
func Canaries(r swarm.Rollout) (services []string) {
	for _, a := range r.Analyses {
		if a.Weight > 0 && r.Phase == swarm.PhaseProgressing || servesCanary(r.Phase, a) {
			services = append(services, a.Service)
		}
	}
	return services
}

// servesCanary reports whether a canary is serving. That includes one whose rollback group goes on
// while another group rolls back.
func servesCanary(phase swarm.Phase, a swarm.Analysis) bool {
	return a.Weight > 0 && !a.Since.IsZero() && (phase == swarm.PhaseProgressing || phase == swarm.PhaseRollingBack)
}

func analysesOf(phase swarm.Phase, analyses []swarm.Analysis) (all []Analysis) {
	for _, a := range analyses {
		t := a.Traffic
		shown := Analysis{
			Service: a.Service, Failed: a.Failed,
			NewRequests: t.New.Requests, NewFailed: t.New.Failed, OldRequests: t.Old.Requests, OldFailed: t.Old.Failed,
		}
		if servesCanary(phase, a) {
			shown.CanaryWeight, shown.CanaryUntil = a.Weight, optionalTime(a.Until)
		}
		all = append(all, shown)
	}
	return all
}

// evidence summarizes the analyses that did not fail; a failure is part of the rollout's reason.
// Services whose versions have not shared any requests are left out.
func evidence(analyses []swarm.Analysis) string {
	var parts []string
	for _, a := range analyses {
		if t := a.Traffic; !a.Failed && t.New.Requests+t.Old.Requests > 0 {
			parts = append(parts, a.Service+": "+t.String())
		}
	}
	return strings.Join(parts, "; ")
}

// analysisProgress describes the canaries and request counts of a rollout in progress.
func (s Snapshot) analysisProgress(r swarm.StackRecord) (parts []string) {
	for _, a := range r.Rollout.Analyses {
		if !servesCanary(r.Rollout.Phase, a) {
			continue
		}
		text := "canary of " + a.Service
		content, _ := s.ContentOf(r.Rollout.To)
		if service, _ := content.Service(a.Service); len(service.Routes) > 0 {
			text += fmt.Sprintf(" at %d%%", a.Weight)
		}
		switch left := a.Until.Sub(s.Now); {
		case s.steady:
			text += " for " + Ago(a.Until.Sub(a.Since))
		case left > 0:
			text += " for another " + Ago(left)
		}
		parts = append(parts, text)
	}
	if text := evidence(r.Rollout.Analyses); text != "" && !s.steady {
		parts = append(parts, text)
	}
	return parts
}
