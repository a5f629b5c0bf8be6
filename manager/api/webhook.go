package api

import (
	"context"
	"crypto/subtle"
	"encoding/json"
	"net/http"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/webhook"
	"github.com/gitswarm/gitswarm/swarm"
)

// Webhooks lets a git server trigger a fetch after a push.
type Webhooks interface {
	WebhookSecret(swarm.SourceID) (string, error)
	Announce(swarm.SourceID)
}

const (
	signedWebhookPath = "/v1/webhooks/{source}"
	webhookPath       = signedWebhookPath + "/{secret}"
)

// webhookReadTimeout is the time limit for reading a webhook request. No git server waits more than
// 10 seconds for the response.
const webhookReadTimeout = 8 * time.Second

func (s *Server) webhookRoutes(to router) {
	add(to, reading("get-webhook", "/v1/sources/{source}/webhook", "Get the push webhook of a source"), s.getWebhook)
	add(to, acting("announce", webhookPath, "Trigger a fetch, authenticated by the secret in the path"), s.announce)

	signed := acting("announce-signed", signedWebhookPath, "Trigger a fetch, authenticated by the request signature")
	signed.Description = "GitHub, GitLab, Gitea, Forgejo and Bitbucket sign requests with the secret from GET /v1/sources/{source}/webhook. Other senders " + "must pass the HMAC-SHA256 of the body, keyed with that secret, as `X-Hub-Signature-256: sha256=HEX`. The payload is otherwise ignored."
	signed.Parameters = []*huma.Param{{Name: "source", In: "path", Required: true, Schema: &huma.Schema{Type: "string"}}}
	schemas := to.OpenAPI().Components.Schemas
	signed.Responses = map[string]*huma.Response{
		"200":     {Description: "OK", Content: map[string]*huma.MediaType{"application/json": {Schema: huma.SchemaFromType(schemas, typeOf(Done{}))}}},
		"default": {Description: "error", Content: map[string]*huma.MediaType{"application/problem+json": {Schema: huma.SchemaFromType(schemas, typeOf(Failure{}))}}},
	}
	to.OpenAPI().AddOperation(&signed)
	s.mux.HandleFunc("POST "+signedWebhookPath, s.announceSigned)
}

func (s *Server) getWebhook(ctx context.Context, in *sourceParam) (*body[Webhook], error) {
	source, err := s.getSource(ctx, in)
	if err != nil {
		return nil, err
	}
	secret, err := s.Webhooks.WebhookSecret(swarm.SourceID(source.Body.ID))
	if err != nil {
		return nil, err
	}
	path := strings.NewReplacer("{source}", source.Body.ID, "{secret}", secret)
	return answer(Webhook{
		Path: path.Replace(webhookPath), SignedPath: path.Replace(signedWebhookPath),
		Secret: secret, SigningToken: webhook.SigningToken(secret), Forge: webhook.ForgeOf(source.Body.URL),
	})
}

// announce handles a webhook whose URL contains the secret. A wrong secret and an unknown source
// get the same response. The payload is ignored: the fetch determines what changed.
func (s *Server) announce(_ context.Context, in *struct {
	Source string `path:"source" maxLength:"255"`
	Secret string `path:"secret" maxLength:"64"`
}) (*body[Done], error) {
	source := swarm.SourceID(in.Source)
	secret, err := s.Webhooks.WebhookSecret(source)
	if same := subtle.ConstantTimeCompare([]byte(secret), []byte(in.Secret)) == 1; err != nil || !same {
		return nil, Fail(http.StatusNotFound, "webhook not found", "run `gitswarm source webhook SOURCE` to get its URL")
	}
	s.Webhooks.Announce(source)
	return answer(Done{Text: "source " + in.Source + " is being fetched"})
}

// announceSigned handles a webhook signed with the source's secret. A wrong signature and an
// unknown source get the same response.
func (s *Server) announceSigned(w http.ResponseWriter, r *http.Request) {
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(webhookReadTimeout)) // not needed if the body is already buffered
	id := r.PathValue("source")
	secret, lookupErr := s.Webhooks.WebhookSecret(swarm.SourceID(id))
	valid, err := webhook.Verify(secret, r.Header, http.MaxBytesReader(w, r.Body, webhook.MaxBodySize))
	done := Done{Text: "source " + id + " is being fetched"}
	switch {
	case err != nil:
		failure.Refuse(w, Invalid(err.Error(), "configure the git server to send only push events"))
		return
	case webhook.Unsigned(r.Header):
		done.Text = "the cluster is reachable; the secret will be verified on the first push"
	case !valid || lookupErr != nil:
		failure.Refuse(w, Fail(http.StatusUnauthorized, "the request is not signed with the secret of source "+id,
			"configure the git server with the output of: gitswarm source webhook "+id))
		return
	case webhook.Ping(r.Header):
		done.Text = "the webhook works: source " + id + " will be fetched on every push"
	default:
		s.Webhooks.Announce(swarm.SourceID(id))
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(done) // fails only if the client has disconnected
}
