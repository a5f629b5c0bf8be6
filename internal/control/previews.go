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

	DataFrom  string            `json:"dataFrom,omitempty" doc:"source whose backups the volumes start with"`
	Untrusted bool              `json:"untrusted,omitempty" doc:"it gets no data, because its commit may come from a fork"`
	Data      []PreviewVolume   `json:"data,omitempty"`
	Rehearsal *PreviewRehearsal `json:"rehearsal,omitempty" doc:"of the requested commit"`
	Rehearses string            `json:"rehearses,omitempty" doc:"the preview whose rehearsal this temporary one runs"`
}

// PreviewVolume is the initial data of a preview's volume.
type PreviewVolume struct {
	Volume string                 `json:"volume"`
	State  previewenv.VolumeState `json:"state" enum:"loading,seeded,empty,failed"`
	Reason string                 `json:"reason,omitempty" doc:"why it is empty or has failed"`
	From   string                 `json:"from,omitempty" doc:"volume whose backup it gets"`
	Taken  time.Time              `json:"taken,omitzero" required:"false" doc:"when that backup began"`
	Size   int64                  `json:"size,omitempty" doc:"bytes"`
	Masked bool                   `json:"masked,omitempty"`

	Problem string `json:"problem,omitempty" doc:"why the application did not start on it when it was reset"`
}

// PreviewRehearsal is the result of deploying a preview's commit over the running release, on fresh data.
type PreviewRehearsal struct {
	State   previewenv.RehearsalPhase `json:"state" enum:"rehearsing,passed,failed" doc:"passed even if a rollback would not work"`
	Summary string                    `json:"summary"`
	Why     string                    `json:"why,omitempty" doc:"the last failure; may quote a container's output"`
	Logs    string                    `json:"logs,omitempty" doc:"stack whose logs explain the last failure"`

	Steps      []RehearsalStep  `json:"steps,omitempty" doc:"the pre_start steps and jobs that ran"`
	Tables     []RehearsalTable `json:"tables,omitempty" doc:"PostgreSQL tables that were locked, rewritten or dropped"`
	Unobserved bool             `json:"unobserved,omitempty" doc:"tables may be incomplete"`
	Rollback   string           `json:"rollback,omitempty" enum:"works,fails" doc:"absent if it was not checked"`
	Checks     []RehearsalCheck `json:"checks,omitempty" doc:"what rollback is based on"`
}

// RehearsalStep is one run of a pre_start step or a job.
type RehearsalStep struct {
	Service string  `json:"service"`
	Seconds float64 `json:"seconds"`
	Failed  bool    `json:"failed,omitempty"`
}

// RehearsalTable is what a migration did to a table.
type RehearsalTable struct {
	Name         string  `json:"name"`
	Size         int64   `json:"size" doc:"bytes before the migration"`
	ReadSeconds  float64 `json:"readSeconds" doc:"longest time for which reads were blocked"`
	WriteSeconds float64 `json:"writeSeconds" doc:"longest time for which writes were blocked"`
	Change       string  `json:"change,omitempty" enum:"rewritten,dropped"`
}

// RehearsalCheck is how a service of the running release was judged on the migrated data.
type RehearsalCheck struct {
	Service string   `json:"service"`
	Checked []string `json:"checked" doc:"such as health check or GET /"`
	Failed  bool     `json:"failed,omitempty"`
}
