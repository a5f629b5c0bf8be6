package forge

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
)

// IsPrivate reports whether only the repository's members can read the comments and statuses of its pull requests,
// of which it is given one. It is false for an internal repository, and if the response does not say.
func (r *Repository) IsPrivate(ctx context.Context, pull PullRequest) (bool, error) {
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
	if !understood || !private || repository.Internal {
		return false, nil
	}
	if !r.kind.hasPublicAccess {
		return true, nil
	}
	comments, statuses := fmt.Sprintf(r.kind.pulls.write, pull.Number), fmt.Sprintf(r.kind.statuses, pull.Commit, 1, 1)
	for _, path := range []string{comments, statuses} {
		if readable, err := r.isReadableWithoutToken(ctx, path); err != nil {
			return false, fmt.Errorf("read the repository's visibility: %w", err)
		} else if readable {
			return false, nil
		}
	}
	return true, nil
}

// isReadableWithoutToken reports whether anyone gets the resource at path. A login page does not count.
func (r *Repository) isReadableWithoutToken(ctx context.Context, path string) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	resp, err := r.follow(ctx, r.api, request{method: http.MethodGet, path: path, anonymous: true}, nil)
	if err != nil {
		return false, err
	}
	defer resp.Body.Close()
	if resp.StatusCode >= http.StatusInternalServerError || resp.StatusCode == http.StatusTooManyRequests {
		return false, fmt.Errorf("%s returned %s", resp.Request.URL.Host, resp.Status)
	}
	return resp.StatusCode == http.StatusOK && isAPI(resp), nil
}
