package forge

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
)

// IsPrivate reports whether only the repository's members can read the comments and statuses of its pull requests.
// It is false for an internal repository, and if the forge does not say.
func (r *Repository) IsPrivate(ctx context.Context) (bool, error) {
	if r.kind.hasPublicAccess {
		return false, nil
	}
	data, err := r.call(ctx, request{method: http.MethodGet, permission: r.kind.pulls.permission})
	if err != nil {
		return false, fmt.Errorf("read the repository's visibility: %w", err)
	}
	var repository struct {
		Visibility string `json:"visibility"` // GitHub and GitLab
		Private    bool   `json:"private"`    // GitHub also sets it for internal repositories
		Internal   bool   `json:"internal"`   // Gitea and Forgejo
	}
	understood := json.Unmarshal(data, &repository) == nil
	private := repository.Visibility == "private" || repository.Visibility == "" && repository.Private
	return understood && private && !repository.Internal, nil
}
