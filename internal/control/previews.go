package control

import (
	"time"

	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/manager/status"
)

// PreviewRequest is a request to deploy a preview environment for a pull request.
type PreviewRequest struct {
	Name      string            `json:"name" minLength:"1" maxLength:"255" doc:"such as pr-42; an existing preview with this name is updated in place"`
	Ref       string            `json:"ref" minLength:"1" maxLength:"200" doc:"branch, tag, full ref name or commit ID"`
	Source    string            `json:"source,omitempty" maxLength:"255" doc:"optional if there is only one source"`
	Stacks    []string          `json:"stacks,omitempty" maxItems:"100" doc:"defaults to the stacks that the ref changes"`
	Images    map[string]string `json:"images,omitempty" doc:"image overrides, by SERVICE or STACK/SERVICE"`
	Variables map[string]string `json:"variables,omitempty" doc:"variables for Compose file interpolation"`
	TTL       string            `json:"ttl,omitempty" maxLength:"20" doc:"such as 3d or 12h; defaults to the maximum that the repository allows"`
}

// Preview is the API representation of a preview environment.
type Preview struct {
	Name        string            `json:"name"`
	Source      string            `json:"source"`
	Environment string            `json:"environment,omitempty"`
	Ref         string            `json:"ref"`
	Revision    string            `json:"revision" doc:"the requested commit"`
	Serving     string            `json:"serving,omitempty" doc:"the commit that all stacks have deployed; an earlier one during an update or after a rollback"`
	State       previewenv.Phase  `json:"state,omitempty" enum:"building,starting,healthy,idle,stopped,failed" doc:"result of the requested commit"`
	Change      string            `json:"change,omitempty" doc:"ID of the change that deployed the request"`
	Images      map[string]string `json:"images,omitempty" doc:"image overrides, by STACK/SERVICE"`
	By          string            `json:"by,omitempty"`
	Until       time.Time         `json:"until" doc:"time at which the preview expires and is removed"`
	Warnings    []string          `json:"warnings,omitempty" doc:"only when the preview is applied"`
	Idle        *time.Time        `json:"idle,omitempty" doc:"when the containers were stopped for inactivity; the next request starts them"`
	URLs        []string          `json:"urls"`
	Runtime     status.Runtime    `json:"runtime"`
	Why         string            `json:"why,omitempty" doc:"why the preview is not healthy"`
	Stacks      []string          `json:"stacks" doc:"stack names, for use with logs, ps and inspect"`
	User        string            `json:"user,omitempty" doc:"user name for accessing the preview; not returned by list-previews"`
	Password    string            `json:"password,omitempty" doc:"password for accessing the preview; not returned by list-previews"`
}
