package status

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// ImageUpdate is the state of one version that x-gitswarm.update has found for a service.
type ImageUpdate struct {
	Tag     string       `json:"tag"`
	Digest  swarm.Digest `json:"digest,omitempty"`
	State   string       `json:"state" enum:"waiting,ready,proposed,skipped"`
	Text    string       `json:"text" doc:"the version and its state, for people"`
	ReadyAt time.Time    `json:"readyAt,omitzero" doc:"when it reaches min_age"`
	URL     string       `json:"url,omitempty" doc:"of its pull request"`
}

// UpdateProposal returns the pull request for a stack's image updates, or the zero value.
func UpdateProposal(source swarm.Source, stack swarm.StackName) swarm.UpdateProposal {
	if at := slices.IndexFunc(source.Proposals, func(p swarm.UpdateProposal) bool { return p.Stack == stack }); at >= 0 {
		return source.Proposals[at]
	}
	return swarm.UpdateProposal{}
}

// ImageUpdates lists a service's newer versions from the highest down to the one that is proposed
// next.
func ImageUpdates(record swarm.StackRecord, source swarm.Source, service swarm.Service, now time.Time) (all []ImageUpdate) {
	at := slices.IndexFunc(record.Updates.Services, func(u swarm.ServiceUpdates) bool { return u.Service == service.Name })
	if at < 0 {
		return nil
	}
	state, proposal := record.Updates.Services[at], UpdateProposal(source, record.Name)
	for _, v := range slices.Backward(state.Newer) {
		u := ImageUpdate{Tag: v.Tag, Digest: v.Digest, ReadyAt: v.FirstSeen.Add(service.ImageUpdate.MinAge)}
		proposed := proposal.Number != 0 && slices.ContainsFunc(proposal.Changes, func(c swarm.ImageChange) bool {
			return c.Service == service.Name && strings.HasSuffix(c.To, strings.TrimSuffix(":"+v.Tag+"@"+string(v.Digest), "@"))
		})
		switch {
		case proposed:
			u.URL = proposal.URL
			return append(all, u.in("proposed", fmt.Sprintf("is in pull request %d", proposal.Number)))
		case v.Unusable != "":
			all = append(all, u.in("skipped", "is skipped: "+v.Unusable))
		case now.Before(u.ReadyAt):
			all = append(all, u.in("waiting", "reaches min_age at "+u.ReadyAt.UTC().Format("2006-01-02 15:04 MST")))
		default:
			return append(all, u.in("ready", "is ready"))
		}
	}
	return all
}

// RejectedUpdate describes a version that is not proposed again.
func RejectedUpdate(r swarm.RejectedVersion) ImageUpdate {
	return ImageUpdate{Tag: r.Tag, Digest: r.Digest}.in("skipped", "was "+string(r.Reason))
}

func (u ImageUpdate) in(state, text string) ImageUpdate {
	version := u.Tag
	if u.Digest != "" {
		version += fmt.Sprintf("@%.19s", u.Digest)
	}
	u.State, u.Text = state, version+" "+text
	return u
}

func (s Snapshot) imageUpdates(record swarm.StackRecord, service swarm.Service) []ImageUpdate {
	source, _ := s.source(record.Source)
	return ImageUpdates(record, source, service, s.Now)
}

// imageUpdateProblems reports updates that fail, and pull requests that wait for a review.
func (s Snapshot) imageUpdateProblems() (found []Problem) {
	proposals := make(map[swarm.StackName]swarm.UpdateProposal)
	for _, source := range s.Sources {
		for _, p := range source.Proposals {
			proposals[p.Stack] = p
		}
	}
	for _, r := range s.examined() {
		problem := Problem{Code: codeImageUpdatePending, Stack: r.Name, Subject: string(r.Name), Action: action(viewImages, "image outdated", r.Name)}
		source, _ := s.source(r.Source)
		switch p := proposals[r.Name]; {
		case detached(r, source): // nothing is updated, and nothing would clear the problem
			continue
		case r.Updates.Problem != "":
			problem.Code, problem.Since, problem.Text = codeImageUpdateFailed, r.Updates.Since, "image updates: "+r.Updates.Problem
			problem.Action = problem.Action.with("--refresh")
		case p.Edited:
			problem.Text = "image updates are paused until this manually edited pull request is merged or closed: " + p.URL
		case p.Number != 0:
			problem.Text = "an image update is waiting for review: " + p.URL
		default:
			continue
		}
		found = append(found, problem)
	}
	return found
}
