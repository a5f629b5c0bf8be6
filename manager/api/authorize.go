package api

import (
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/api/upload"
	"github.com/gitswarm/gitswarm/swarm"
)

// restrictTo filters a snapshot down to the objects that the caller may see.
func restrictTo(c access.Caller, snap lookup) lookup {
	if c.Source == "" {
		return snap
	}
	snap.Sources = slices.DeleteFunc(slices.Clone(snap.Sources), func(source swarm.Source) bool { return !c.Sees(source.ID) })
	snap.Stacks = slices.DeleteFunc(slices.Clone(snap.Stacks), func(record swarm.StackRecord) bool { return !c.Sees(record.Of()) })
	snap.Networks = nil // only cluster-wide views need networks
	tasks := map[swarm.StackName][]swarm.Task{}
	for _, record := range snap.Stacks {
		tasks[record.Name] = snap.Tasks[record.Name]
	}
	snap.Endpoints = slices.DeleteFunc(slices.Clone(snap.Endpoints), func(endpoint swarm.Endpoint) bool {
		_, visible := tasks[endpoint.Service.Stack()]
		return !visible
	})
	snap.Restricted, snap.Restores = true, slices.Clone(snap.Restores)
	for i, restore := range snap.Restores {
		if _, visible := tasks[swarm.ServiceID(restore.Staging.Source).Stack()]; !visible {
			snap.Restores[i].Staging.Source = ""
		}
	}
	snap.Tasks, snap.Ports = tasks, maps.Clone(snap.Ports)
	maps.DeleteFunc(snap.Ports, func(id swarm.ServiceID, _ []swarm.Port) bool {
		_, visible := tasks[id.Stack()]
		return !visible
	})
	return snap
}

// operationsByPattern maps each ServeMux pattern to its OpenAPI operation ID.
func operationsByPattern(document *huma.OpenAPI) map[string]string {
	names := map[string]string{}
	for path, item := range document.Paths {
		for method, operation := range map[string]*huma.Operation{
			http.MethodGet: item.Get, http.MethodPost: item.Post, http.MethodDelete: item.Delete, http.MethodPut: item.Put,
		} {
			if operation != nil {
				names[method+" "+path] = operation.OperationID
			}
		}
	}
	return names
}

// operationOf returns the ID of the operation that r matches, or "" if it matches no route.
func (s *Server) operationOf(r *http.Request) string {
	s.registerRoutes()
	_, pattern := s.mux.Handler(r)
	if name, ok := s.operations[pattern]; ok {
		return name
	}
	if strings.HasPrefix(r.URL.Path, "/openapi") && pattern != "" {
		return "document"
	}
	return pattern
}

// authorize checks the caller's role (RBAC), then serves the request locally or forwards it to the
// leader. Most operations are rejected if this node is not a manager.
func (s *Server) authorize(w http.ResponseWriter, r *http.Request) {
	operation := s.operationOf(r)
	if operation == "" {
		s.mux.ServeHTTP(w, r) // responds with 404 or 405
		return
	}
	terms, ok := access.RequirementsFor(operation)
	if !ok {
		failure.Refuse(w, Fail(http.StatusForbidden, "no role is allowed to call "+operation, ""))
		return
	}
	if err := access.CallerOf(r.Context()).Authorize(operation, terms); err != nil {
		failure.Refuse(w, err)
		return
	}

	s.limitBody(w, r, operation)
	if terms.Here {
		s.mux.ServeHTTP(w, r)
		return
	}
	standing := s.standing()
	switch {
	case standing.Membership == IsManager && s.Managers != nil:
		s.forwarder.Forward(w, r, terms)
	case standing.Membership == IsManager || operation == "status":
		s.serveScoped(w, r)
	default:
		failure.Refuse(w, refusal(standing))
	}
}

// limitBody caps the size of the request body, including for operations that declare no body.
func (s *Server) limitBody(w http.ResponseWriter, r *http.Request, operation string) {
	limit := int64(upload.MaxBytes + maxBodyBytes)
	switch operation {
	case "restore", "rehearse":
		limit = maxBackupBytes
	case "upload-image-blob":
		limit = maxImageBlobBytes
	case "restore-volume-file":
		limit = maxRestoreFileBytes
	}
	r.Body = http.MaxBytesReader(w, r.Body, limit)
}
