// Package api serves the control API: HTTP and JSON, described by the OpenAPI
// document at /openapi.json. Its handlers read a request, ask package status or the
// manager, and encode the answer. It listens on a machine's socket, for users with
// tokens over TLS, and for other managers. A manager that does not lead forwards
// requests to the leader.
//
// It decides nothing and writes nothing itself: changes of the cluster go through the
// interfaces of Config. It reads no body without a limit, allows only the operations
// that package access lists, and never answers with a credential; the keys and tokens that
// an admin asks for, and the values of the key-value store, are its only secrets.
package api

import (
	"context"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/api/forward"
	"github.com/gitswarm/gitswarm/manager/api/idtoken"
	"github.com/gitswarm/gitswarm/manager/login"
	"github.com/gitswarm/gitswarm/manager/page"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// Config is what the API shows and whom it asks. What is not called optional is
// required.
type Config struct {
	View    func() View    // the newest; nil where Machine is in no cluster
	Changes func() Changes // of anything that a View shows
	Blobs   Blobs

	// Complete adds to a stored revision what depends on the cluster's state. It is optional.
	Complete func(*swarm.Stack) *swarm.Stack

	Sources  Sources
	Rollouts Rollouts
	Stacks   Stacks
	Volumes  Volumes
	Networks Networks
	Planner  Planner
	Streams  Streams
	Runs     Runs
	Nodes    Nodes
	Keys     Keys
	Upkeep   Upkeep
	Users    Users
	Forges   http.RoundTripper // optional: to forges that sign ID tokens

	Registries Registries
	Secrets    Secrets
	Webhooks   Webhooks
	Backups    Backups  // optional: without it there are none
	Hosts      Hosts    // optional: without it host names have no certificates
	Outages    Outages  // optional: without it outages cannot be planned
	Previews   Previews // optional: without it there are none

	Notifications Notifications // optional: without it there is no news
	KV            KV            // optional: without it there is no key-value store

	Machine  Machine           // optional: without it this machine neither begins nor joins
	Node     swarm.NodeID      // this manager; required with Managers
	Managers Managers          // optional: without it this manager is alone
	Pass     http.RoundTripper // to other managers' ServePeers by Member.Address; required with Managers

	// Removed is optional. It asks the other managers whether this one was removed from the cluster.
	Removed func(context.Context) bool
	// Unheard is optional. It lists the nodes that the leader has not heard from since its election.
	Unheard func() map[swarm.NodeID]bool
	// Controllers is optional. It lists the leader's control loops that are stuck or keep failing.
	Controllers func() []status.FailingController
	// FailingReceivers is optional. It lists the receivers to which the leader's deliveries keep failing.
	FailingReceivers func() []status.FailingReceiver
	// Behind is optional. It is how far the cluster's time is behind the wall clock.
	Behind func() time.Duration
	// TLSHosts is optional. It describes the certificates of the domains that are served over HTTPS.
	TLSHosts func() []status.TLSHost
	// AwaitedHosts is optional. It returns the domains of endpoints that are about to get a certificate.
	AwaitedHosts func([]swarm.Endpoint) []string

	Proxy   page.Proxy        // optional: that knows who asks on the users' port
	Explain func(error) error // optional: gives an error of the manager the form of Fail
	Version Version
	Scratch string       // optional: folder for uploaded trees, in memory; the system's unless set
	Spool   string       // optional: folder with room for a backup; the system's unless set
	Log     *slog.Logger // optional
}

// Server answers the control API.
type Server struct {
	Config
	contents  stackCache
	snapshots snapshotCache
	started   time.Time
	jobs      *idtoken.Checker
	logins    *login.Flow
	forwarder forward.Forwarder

	// Set by registerRoutes.
	registered sync.Once
	mux        *http.ServeMux
	document   *huma.OpenAPI
	operations map[string]string // by the router's pattern
}

// Limits on what is read from a client.
const (
	maxHeaderBytes = 64 << 10
	maxBodyBytes   = 1 << 20
	headerTimeout  = 10 * time.Second
	idleTimeout    = 2 * time.Minute
	shutdownGrace  = 2 * time.Second
)

// New returns a server for what config names.
func New(config Config) *Server {
	if config.Log == nil {
		config.Log = slog.New(slog.DiscardHandler)
	}
	if config.Explain == nil {
		config.Explain = func(err error) error { return err }
	}
	s := &Server{
		Config: config, contents: stackCache{blobs: config.Blobs, complete: config.Complete}, started: time.Now(),
		jobs: &idtoken.Checker{Client: config.Forges, Log: config.Log},
	}
	s.logins = login.New(login.Config{Cluster: s.cluster, Tokens: s.tokens, Checker: s.jobs, Client: config.Forges, Log: config.Log})
	s.forwarder = forward.Forwarder{
		Node: config.Node, Managers: config.Managers, Started: s.started, Here: http.HandlerFunc(s.serveScoped),
		Nodes: func() []swarm.Node { return s.View().Nodes() }, Pass: config.Pass, Removed: config.Removed,
	}
	return s
}

// registerRoutes builds the routes, on first use. Their schemas take megabytes, and a manager that
// does not lead may never get a request.
func (s *Server) registerRoutes() { s.registered.Do(s.initRouter) }

func (s *Server) initRouter() {
	s.mux = http.NewServeMux()
	settings := huma.DefaultConfig("gitswarm control API", apiVersion)
	settings.DocsPath, settings.SchemasPath = "", ""
	settings.CreateHooks = nil
	settings.RejectUnknownQueryParameters = true
	settings.Transformers = []huma.Transformer{explain}
	api := humago.New(s.mux, settings)

	for _, register := range []func(router){
		s.stackRoutes, s.stackChangeRoutes, s.sourceRoutes, s.volumeRoutes, s.backupRoutes, s.restoreRoutes, s.drillRoutes,
		s.backupTargetRoutes, s.kvRoutes,
		s.networkRoutes, s.nodeRoutes, s.clusterRoutes, s.machineRoutes, s.registryRoutes, s.certificateRoutes,
		s.secretRoutes, s.receiverRoutes, s.tokenRoutes, s.planRoutes, s.previewRoutes, s.streamRoutes,
	} {
		register(router{api, s})
	}
	s.document = api.OpenAPI()
	documentEnvironmentFilter(s.document)
	s.operations = operationsByPattern(s.document)
}

const apiVersion = "1.0.0"

// Document is the OpenAPI document as it is served.
func (s *Server) Document() ([]byte, error) {
	s.registerRoutes()
	return s.document.MarshalJSON()
}

// explain gives the errors that the router makes itself a remedy.
func explain(_ huma.Context, _ string, value any) (any, error) {
	model, ok := value.(*huma.ErrorModel)
	if !ok {
		return value, nil
	}
	failed := &Failure{Title: model.Title, Status: model.Status, Detail: model.Detail}
	for _, wrong := range model.Errors {
		detail := *wrong
		if strings.HasPrefix(detail.Location, "body") {
			detail.Value = nil // it may be a secret, and answers end up in the logs of CI
		}
		failed.Errors = append(failed.Errors, &detail)
	}
	if model.Status < http.StatusInternalServerError {
		failed.Remedy = "see GET /openapi.json for the accepted parameters"
	}
	return failed, nil
}

// router registers the operations of a server.
type router struct {
	huma.API
	server *Server
}

// add adds one operation: its errors get the form of Failure.
func add[I, O any](to router, op huma.Operation, handle func(context.Context, *I) (*O, error)) {
	if op.MaxBodyBytes == 0 {
		op.MaxBodyBytes = maxBodyBytes
	}
	status := http.StatusInternalServerError
	if op.Method != http.MethodGet {
		status = http.StatusConflict // the manager refuses a change with a sentence that says why
	}
	huma.Register(to.API, op, func(ctx context.Context, in *I) (*O, error) {
		out, err := handle(ctx, in)
		if err != nil {
			return nil, failure.Of(to.server.Explain(err), status)
		}
		if isAudited(op) {
			to.server.auditRequest(ctx, op.OperationID, in)
		}
		return out, nil
	})
}

// reading describes a GET operation.
func reading(id, path, summary string) huma.Operation {
	return huma.Operation{OperationID: id, Method: http.MethodGet, Path: path, Summary: summary}
}

// acting describes a POST operation.
func acting(id, path, summary string) huma.Operation {
	return huma.Operation{
		OperationID: id, Method: http.MethodPost, Path: path, Summary: summary, DefaultStatus: http.StatusOK,
	}
}

// body is an answer of one JSON value.
type body[T any] struct{ Body T }

func answer[T any](value T) (*body[T], error) { return &body[T]{value}, nil }
