// Package failure implements the control API's error responses: RFC 9457 problem details, extended
// with a suggested remedy.
package failure

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/gitswarm/gitswarm/internal/approval"
)

// Failure is an API error in RFC 9457 format, with an extension member that suggests a remedy.
type Failure struct {
	Title  string              `json:"title"`
	Status int                 `json:"status"`
	Detail string              `json:"detail"`
	Remedy string              `json:"remedy,omitempty" doc:"suggested fix"`
	Code   string              `json:"code,omitempty" doc:"machine-readable code, for cases that the status does not distinguish"`
	Errors []*huma.ErrorDetail `json:"errors,omitempty"`

	Approval *approval.PlanDescription `json:"approval,omitempty" doc:"present if the request is a rollback or retry that needs approval"`
}

// New returns an error that the API reports with the given HTTP status.
func New(status int, detail, remedy string) error {
	return &Failure{Title: http.StatusText(status), Status: status, Detail: detail, Remedy: remedy}
}

// NotFound returns a 404 error for a resource that does not exist.
func NotFound(detail, remedy string) error { return New(http.StatusNotFound, detail, remedy) }

// Invalid returns a 422 error for a request that can never succeed.
func Invalid(detail, remedy string) error {
	return New(http.StatusUnprocessableEntity, detail, remedy)
}

// Conflict returns a 409 error for a request that cannot succeed in the current state.
func Conflict(detail, remedy string) error { return New(http.StatusConflict, detail, remedy) }

// Unavailable returns a 503 error for a request that can be retried later.
func Unavailable(detail, remedy string) error {
	return New(http.StatusServiceUnavailable, detail, remedy)
}

// Error returns the detail, followed by any validation errors and the remedy.
func (f *Failure) Error() string {
	text := f.Detail
	for _, detail := range f.Errors {
		if detail.Message == "" { // a value for programs
			continue
		}
		text += ": " + detail.Message
		if detail.Location != "" {
			text += " (" + detail.Location
			if detail.Value != nil {
				text += fmt.Sprintf(": %v", detail.Value)
			}
			text += ")"
		}
	}
	if f.Remedy != "" {
		text += " (" + f.Remedy + ")"
	}
	return text
}

// GetStatus returns the HTTP status code.
func (f *Failure) GetStatus() int { return f.Status }

// ContentType returns the RFC 9457 media type.
func (f *Failure) ContentType(string) string { return "application/problem+json" }

// Of converts err to a Failure. If err does not wrap one, the result has the given status, or 504
// if err is a timeout.
func Of(err error, status int) *Failure {
	if failed, ok := errors.AsType[*Failure](err); ok {
		return failed
	}

	remedy := ""
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		status, remedy = http.StatusGatewayTimeout, "try again; `gitswarm status` shows what is slow"
	case status == http.StatusInternalServerError:
		remedy = "check the daemon log: journalctl -u gitswarm"
	}
	return &Failure{Title: http.StatusText(status), Status: status, Detail: err.Error(), Remedy: remedy}
}

// Refuse writes err to w as an error response. The default status is 409.
func Refuse(w http.ResponseWriter, err error) {
	failed := Of(err, http.StatusConflict)
	w.Header().Set("Content-Type", failed.ContentType(""))
	w.WriteHeader(failed.Status)
	_ = json.NewEncoder(w).Encode(failed) // fails only if the client has disconnected
}
