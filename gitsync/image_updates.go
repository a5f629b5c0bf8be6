package gitsync

import (
	"cmp"

	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
)

// ImageUpdates is the image_updates section of gitswarm.yaml.
type ImageUpdates struct {
	Forge string // defaults to that of pull_requests or commit_status
	Token string // likewise
	Email string // of the cluster's commits; forges find the account that owns the signing key by it

	Comments bool // pull_requests posts plans as comments
}

// FindImageUpdates returns a source's settings for image updates. The section is optional.
func FindImageUpdates(tree Files, s Search) (ImageUpdates, error) {
	all, err := listingOf(tree, s)
	if err != nil {
		return ImageUpdates{}, err
	}
	found := *cmp.Or(all.imageUpdates, &ImageUpdates{})
	pulls, status := cmp.Or(all.pullRequests, &OnPullRequest{}), cmp.Or(all.commitStatus, &CommitStatus{})
	found.Forge, found.Token = cmp.Or(found.Forge, pulls.Forge, status.Forge), cmp.Or(found.Token, pulls.Token, status.Token)
	found.Comments = pulls.Comment
	return found, nil
}

// emailPattern is looser than RFC 5322, which the addresses of GitHub's bots violate.
var emailPattern = lazyregexp.New(`^[^[:cntrl:] <>@]+@[^[:cntrl:] <>@]+$`)

func (r *listingParser) imageUpdates(node *yaml.Node) *ImageUpdates {
	var u ImageUpdates
	r.mapping(node, "image_updates", map[string]func(*yaml.Node){
		"forge": func(node *yaml.Node) { u.Forge = r.forge(node) },
		"token": func(node *yaml.Node) { u.Token = r.scalar(node, "token") },
		"email": func(node *yaml.Node) {
			if u.Email = r.scalar(node, "email"); len(u.Email) > 254 || !emailPattern.MatchString(u.Email) {
				r.reject(node.Line, "email", "invalid email address %q: use a plain address, such as deploy@example.org", plain(u.Email, 80))
			}
		},
	})
	return &u
}
