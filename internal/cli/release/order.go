package release

import (
	"context"
	"fmt"
	"regexp"
	"slices"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/internal/gitrepo"
	"github.com/gitswarm/gitswarm/internal/imageedit"
	"github.com/gitswarm/gitswarm/internal/imageedit/versions"
	"github.com/gitswarm/gitswarm/manager/status"
)

// commitInTag matches the commit ID in a tag such as sha-3f2c91a.
var commitInTag = regexp.MustCompile(`(?:^|[-_.]g?)([0-9a-f]{7,40})$`)

// checkOrder fails if an edit would replace a newer image, as the slower of two pipelines does. A promotion follows
// its source environment in both directions.
func (r *release) checkOrder(ctx context.Context, e edit) error {
	if r.downgrade || r.promotion != nil {
		return nil
	}
	for _, c := range e.Changes {
		if isOlder(ctx, c.New, c.Old) && !r.isRolledBackTo(c) {
			return &cli.ExitError{Code: status.CodeSuperseded, Err: fmt.Errorf(
				"nothing was pushed, because %s has the newer image %s; to go back to %s, pass --downgrade", serviceName(c), c.Old, c.New)}
		}
	}
	return nil
}

// isOlder compares the tags of two images as versions, or else as commits of the current directory's repository.
// It returns false if they have no known order.
func isOlder(ctx context.Context, image, than string) bool {
	a, b := versions.ParseReference(image), versions.ParseReference(than)
	if a.Name != b.Name {
		return false
	}
	if versions.Precedes(a.Tag, b.Tag) {
		return true
	}
	older, newer := commitInTag.FindStringSubmatch(a.Tag), commitInTag.FindStringSubmatch(b.Tag)
	return older != nil && newer != nil && gitrepo.IsAncestor(ctx, older[1], newer[1]) && !gitrepo.IsAncestor(ctx, newer[1], older[1])
}

// isRolledBackTo reports whether the cluster has gone back to a change's new image already, so that git only follows.
func (r *release) isRolledBackTo(c imageedit.Change) bool {
	return slices.ContainsFunc(r.cluster.status.Stacks, func(stack status.Stack) bool {
		service, _ := deployment{Stack: stack}.service(c.Service)
		wentBack := stack.Sync == status.RolledBack || stack.Sync == status.Suspended
		return stack.Name == string(c.Stack) && wentBack && service.Image == c.New
	})
}
