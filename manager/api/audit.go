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
	maxAuditDetail = 2000 // characters
)

// unaudited lists the POST operations that only read, or that are one step of an audited operation.
var unaudited = []string{"plan", "plan-tree", "plan-volume-restore", "trace-path", "upload-image-blob"}

// auditedByHandler lists the POST operations that record their own event, with details that
// auditedFields cannot include: in other requests, a field named key is a secret.
var auditedByHandler = []string{"put-keys", "remove-keys", "end-kv-session"}

// auditedReads lists the GET operations that return data or a credential.
var auditedReads = []string{"download-volume-backup", "get-webhook"}

// auditedFields lists the request fields whose text an event shows. Viewers can read events, so all other
// texts are hidden: they may hold secrets.
var auditedFields = []string{
	// Objects.
	"at", "availability", "backup", "before", "branch",
	"copy", "copy_node", "environment", "expose", "from", "generate", "host", "hosts", "id", "kind", "name",
	"network", "node", "nodes", "path", "plan", "preview", "receiver", "ref", "registry", "remove", "replicas",
	"repository", "role", "rule", "service", "services", "source", "stack", "stacks", "target", "to",
	"token", "value", "volume",
	// Options.
	"approve", "digest", "discovery", "forge", "on", "profiles", "reason", "stateInterval", "subnet", "ttl", "why",
	// Cluster settings.
	"acmeEmail", "apiDomain", "apiListen", "buildAllow", "buildCache", "buildCpus", "buildDisk", "buildMemory",
	"buildNodes", "buildPids", "buildTimeout", "buildWriteRate", "certExpiry", "floatingIp", "floatingIpNodes",
	"heartbeat", "historyRetention", "httpNodes", "kvSessions", "kvTotalSize", "kvValueSize", "kvWatches",
	"kvWriteRate", "loadBalancers", "loginHeader", "loginProxies", "oidcClientId", "oidcGroups", "oidcScopes",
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
		case input.Field(i).IsZero(): // a pointer to a zero value turns a setting off
		case (field.Type.Kind() == reflect.Slice || field.Type.Kind() == reflect.Map) && value.Len() == 0:
		case field.Anonymous || field.Name == "Body":
			r.collect(value)
		case field.Name == "DryRun":
			r.dryRun = true
		case name != "" && name != "-":
			r.add(name, value)
		}
	}
}

// auditText returns what an event may show of a field: switches, numbers, the keys of a map, and auditedFields.
func auditText(name string, value reflect.Value) string {
	const hidden = "(hidden)"
	var items []string
	switch {
	case value.Kind() == reflect.Bool, value.CanInt(), value.CanUint():
		return fmt.Sprint(value)
	case value.IsZero():
		return ""
	case value.Kind() == reflect.Map:
		for key, element := range value.Seq2() {
			item := key.String()
			if element.CanInt() {
				item += fmt.Sprint(":", element)
			}
			items = append(items, item)
		}
		slices.Sort(items)
	case !slices.Contains(auditedFields, name):
		return hidden
	case value.Type() == reflect.TypeFor[time.Time]():
		items = []string{value.Interface().(time.Time).UTC().Format(time.RFC3339Nano)}
	case value.Kind() == reflect.String:
		items = []string{value.String()}
	case value.Type() == reflect.TypeFor[[]string]():
		for _, element := range value.Seq2() {
			items = append(items, element.String())
		}
	default:
		return hidden
	}
	text := strings.Join(items, ",")
	if strings.Contains(text, "://") { // a URL may contain a credential
		return hidden
	}
	return text
}

func (r *requestSummary) add(name string, value reflect.Value) {
	text := auditText(name, value)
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
	words, source := []string{operation}, ""
	for _, detail := range details {
		detail = fmt.Sprintf("%.*s", maxAuditDetail, detail)
		if name, value, _ := strings.Cut(detail, "="); name == "source" {
			source = value
		}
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
		Source: swarm.SourceID(source),
	})
}

// auditProcess records an exec, attached run, copy or port forward. It omits arguments, which often hold passwords.
func (s *Server) auditProcess(r *http.Request, request swarm.ExecRequest) {
	task, _ := s.View().Task(request.Task)
	s.audit(r.Context(), s.operationOf(r), task.Service, accessDetails(request)...)
}
