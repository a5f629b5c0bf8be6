package feedback

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/manager/forge"
	"github.com/gitswarm/gitswarm/manager/reviews"
	"github.com/gitswarm/gitswarm/swarm"
)

// ShareLinks manages the links that log reviewers in to a preview.
type ShareLinks interface {
	// ShareLink returns the same link until it expires or is revoked, or "" if visitors need none.
	ShareLink(ctx context.Context, source swarm.SourceID, name string) (url string, expires time.Time, err error)
	RevokeLinks(ctx context.Context, source swarm.SourceID, name, by string) error
}

// visibility is what is known of a repository's readers. It is checked again with each list of pull requests.
type visibility int

const (
	unchecked visibility = iota
	unknown              // the request failed, so links are neither posted nor revoked
	private
	public // or internal, or the forge does not say
)

// addLinks gives the previews of open pull requests their share links, if the repository is private.
func (r *round) addLinks(ctx context.Context, s *reviews.State) {
	if r.links == nil {
		r.links = make(map[string]string)
	}
	if r.repo.visibility == unchecked {
		r.repo.linkProblem = ""
	}
	for i, preview := range s.Running {
		at := slices.IndexFunc(r.repo.open.All, func(p forge.PullRequest) bool { return reviews.PreviewName(p.Number) == preview.Name })
		if r.Links == nil || at < 0 || r.checkVisibility(ctx) != private {
			continue
		}
		if _, cached := r.links[preview.Name]; !cached && preview.Login {
			link, _, err := r.Links.ShareLink(ctx, r.source.ID, preview.Name)
			r.links[preview.Name] = link
			if _, exists := r.Store.View().PreviewEnvironment(r.source.ID, preview.Name); err != nil && exists {
				r.repo.linkProblem = fmt.Sprintf("create a share link for %s: %v", preview.Name, err)
			}
		}
		s.Running[i].Link = r.links[preview.Name]
	}
	s.Public = r.repo.visibility == public
}

func (r *round) checkVisibility(ctx context.Context) visibility {
	if r.repo.visibility == unchecked {
		switch isPrivate, err := r.client.IsPrivate(ctx); {
		case err != nil:
			r.repo.visibility, r.repo.linkProblem = unknown, err.Error()
		case isPrivate:
			r.repo.visibility = private
		default:
			r.repo.visibility = public
		}
	}
	return r.repo.visibility
}

func (r *round) revokeLinks(ctx context.Context, preview string) error {
	if r.Links == nil {
		return nil
	}
	return r.Links.RevokeLinks(ctx, r.source.ID, preview, "")
}
