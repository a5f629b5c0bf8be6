package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/danielgtaylor/huma/v2"

	"github.com/gitswarm/gitswarm/internal/control/backend"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/api/forward"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	auditTimeout   = 5 * time.Second
	maxAuditDetail = 200 // characters
)

// unaudited lists the POST operations that only read, or that are one step of an audited operation.
var unaudited = []string{"plan", "plan-tree", "plan-volume-restore", "trace-path", "upload-image-blob"}

// auditedByHandler lists the POST operations that record their own event, with details that
// auditedFields cannot include: in other requests, a field named key is a secret.
var auditedByHandler = []string{"put-keys", "remove-keys", "end-kv-session"}

// auditedReads lists the GET operations that return data or a credential.
var auditedReads = []string{"download-volume-backup", "get-webhook"}

// auditedFields lists the request fields that name an object. Viewers can read events, so all other
// fields are left out: they may hold secrets.
var auditedFields = []string{
	"availability", "backup", "environment", "from", "host", "hosts", "name", "network", "node", "plan", "preview", "receiver",
	"registry", "replicas", "role", "service", "services", "source", "stack", "stacks", "target", "to", "volume",
}

// isAudited reports whether successful requests for op are recorded. Webhooks have no user, and the
// operations of a single node also work outside a cluster.
func isAudited(op huma.Operation) bool {
	if op.Method == http.MethodGet {
		return slices.Contains(auditedReads, op.OperationID)
	}
	terms, _ := access.RequirementsFor(op.OperationID)
	return terms.Role != "" && !terms.Here && !slices.Contains(unaudited, op.OperationID) && !slices.Contains(auditedByHandler, op.OperationID)
}

// requestSummary is the part of a request that an audit event may show.
type requestSummary struct {
	stack   swarm.StackName
	details []string // such as "volume=shop/data"
	dryRun  bool
}

// collect reads the parameters and the body of an operation's input.
func (r *requestSummary) collect(input reflect.Value) {
	if input = reflect.Indirect(input); input.Kind() != reflect.Struct {
		return
	}
	for i := range input.NumField() {
		field, value := input.Type().Field(i), reflect.Indirect(input.Field(i))
		name, _, _ := strings.Cut(cmp.Or(field.Tag.Get("path"), field.Tag.Get("query"), field.Tag.Get("json")), ",")
		switch {
		case !value.IsValid() || value.IsZero():
		case field.Anonymous || field.Name == "Body":
			r.collect(value)
		case field.Name == "DryRun":
			r.dryRun = true
		case slices.Contains(auditedFields, name):
			r.add(name, value)
		}
	}
}

func (r *requestSummary) add(name string, value reflect.Value) {
	text := fmt.Sprint(value)
	switch {
	case value.Type() == reflect.TypeFor[[]string](), value.Type() == reflect.TypeFor[map[string]int]():
		text = strings.ReplaceAll(strings.Trim(strings.TrimPrefix(text, "map"), "[]"), " ", ",")
	case value.Kind() != reflect.String:
		return
	}
	if text == "" || strings.Contains(text, "://") { // a URL may contain a credential
		return
	}
	if stack, _, qualified := strings.Cut(text, "/"); name == "stack" || qualified && (name == "service" || name == "volume") {
		r.stack = swarm.StackName(stack)
	}
	if name != "stack" {
		r.details = append(r.details, name+"="+text)
	}
}

// auditRequest records a request that has succeeded.
func (s *Server) auditRequest(ctx context.Context, operation string, input any) {
	var request requestSummary
	if request.collect(reflect.ValueOf(input)); !request.dryRun {
		s.audit(ctx, operation, swarm.NewServiceID(request.stack, ""), request.details...)
	}
}

// audit is like recordAudit, but writes to the daemon's log if the event cannot be stored. Operators
// must be able to work during an upgrade, or when a manager's disk is full.
func (s *Server) audit(ctx context.Context, operation string, service swarm.ServiceID, details ...string) {
	if err := s.recordAudit(ctx, operation, service, details...); err != nil && !errors.Is(err, backend.ErrUnsupported) {
		s.Log.Warn("failed to record audit event", "operation", operation, "by", access.By(ctx), "stack", service.Stack(), "err", err)
	}
}

// recordAudit stores an event such as "restart services=web by ana", even if the client has
// disconnected. The service, or its name, may be empty.
func (s *Server) recordAudit(ctx context.Context, operation string, service swarm.ServiceID, details ...string) error {
	if lost := forward.Leaderless(ctx); lost != nil {
		return errors.New(lost.Text)
	}
	words := []string{operation}
	for _, detail := range details {
		detail = fmt.Sprintf("%.*s", maxAuditDetail, detail)
		if strings.ContainsFunc(detail, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }) {
			detail = strconv.Quote(detail) // so that it cannot pose as another user or event
		}
		words = append(words, detail)
	}
	by := cmp.Or(access.By(ctx), "unknown")
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), auditTimeout)
	defer cancel()
	return s.users().Audit(ctx, swarm.Event{
		Kind: "audit", By: by, Stack: service.Stack(), Service: service.Name(), Text: strings.Join(words, " ") + " by " + by,
	})
}

// auditProcess records an exec, attached run, copy or port forward. It omits arguments, which often hold passwords.
func (s *Server) auditProcess(r *http.Request, request swarm.ExecRequest) {
	task, _ := s.View().Task(request.Task)
	s.audit(r.Context(), s.operationOf(r), task.Service, accessDetails(request)...)
}
