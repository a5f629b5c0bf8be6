package api

import (
	"cmp"
	"context"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/gitswarm/gitswarm/internal/separation"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/swarm"
)

// Secrets manages the secrets and encryption keys stored in the cluster.
type Secrets interface {
	Secrets() []Secret // sorted by kind and name
	SetSecret(ctx context.Context, kind swarm.FileKind, name string, content []byte, by string) error
	RemoveSecret(ctx context.Context, kind swarm.FileKind, name, by string) error

	// RefreshSecrets reloads from the external secret store all secrets that stacks use. It returns
	// the names of the secrets that changed.
	RefreshSecrets(ctx context.Context, by string) (changed []string, err error)

	// Recipients returns an environment's public encryption keys, newest first. An empty
	// environment name selects the cluster-wide keys. The first call generates a key.
	Recipients(ctx context.Context, environment string) ([]Recipient, error)
	RotateRecipient(ctx context.Context, environment, by string) ([]Recipient, error)
}

// maxSecretBody is large enough for the largest config after base64 encoding.
const maxSecretBody = 2 << 20

func (s *Server) secretRoutes(to router) {
	set := acting("set-secret", "/v1/secrets", "Set the content of an external secret or config")
	set.MaxBodyBytes = maxSecretBody
	add(to, reading("list-secrets", "/v1/secrets", "List external secrets and configs, without their content"), s.listSecrets)
	add(to, set, s.setSecret)
	add(to, huma.Operation{
		OperationID: "remove-secret", Method: http.MethodDelete, Path: "/v1/secrets/{kind}/{name}",
		Summary: "Remove an external secret or config", DefaultStatus: http.StatusOK,
	}, s.removeSecret)
	add(to, acting("refresh-secrets", "/v1/secrets/refresh", "Reload secrets from the external secret store"), s.refreshSecrets)
	add(to, reading("list-recipients", "/v1/recipients", "List the public keys for encrypting files in git"), s.listRecipients)
	add(to, acting("rotate-recipient", "/v1/recipients", "Generate a new key for encrypting files in git"), s.rotateRecipient)
	s.variableRoutes(to)
}

func (s *Server) listSecrets(context.Context, *none) (*body[[]Secret], error) {
	return answer(append([]Secret{}, s.Secrets.Secrets()...))
}

func (s *Server) setSecret(ctx context.Context, in *struct{ Body SecretRequest }) (*body[Done], error) {
	kind := cmp.Or(swarm.FileKind(in.Body.Kind), swarm.FileSecret)
	if len(in.Body.Content) == 0 {
		return nil, Invalid("the "+string(kind)+" is empty", "pass it on standard input: gitswarm secret set "+in.Body.Name+" < FILE")
	}
	name, err := s.nameToChange(ctx, separation.FileRule(kind), in.Body.Name)
	if err != nil {
		return nil, err
	}
	if err := s.Secrets.SetSecret(ctx, kind, name, in.Body.Content, access.By(ctx)); err != nil {
		return nil, err
	}
	return answer(Done{Text: string(kind) + " " + in.Body.Name + " is set; updating the stacks that use it"})
}

func (s *Server) refreshSecrets(ctx context.Context, _ *none) (*body[Done], error) {
	changed, err := s.Secrets.RefreshSecrets(ctx, access.By(ctx))
	if err != nil {
		return nil, err
	}
	if len(changed) == 0 {
		return answer(Done{Text: "no secrets changed"})
	}
	return answer(Done{Text: "changed: " + strings.Join(changed, ", ") + "; updating the stacks that use them"})
}

func (s *Server) removeSecret(ctx context.Context, in *struct {
	Kind string `path:"kind" enum:"secret,config"`
	Name string `path:"name" maxLength:"255"`
}) (*body[Done], error) {
	if err := s.Secrets.RemoveSecret(ctx, swarm.FileKind(in.Kind), s.ownName(in.Name), access.By(ctx)); err != nil {
		return nil, err
	}
	return answer(Done{Text: in.Kind + " " + in.Name + " was removed; running tasks keep their copy"})
}

// environmentQuery selects the environment whose keys a request refers to.
type environmentQuery struct {
	Environment string `query:"environment" maxLength:"255" doc:"defaults to the cluster-wide keys"`
}

func (s *Server) listRecipients(ctx context.Context, in *environmentQuery) (*body[[]Recipient], error) {
	recipients, err := s.Secrets.Recipients(ctx, in.Environment)
	if err != nil {
		return nil, err
	}
	return answer(recipients)
}

func (s *Server) rotateRecipient(ctx context.Context, in *environmentQuery) (*body[[]Recipient], error) {
	recipients, err := s.Secrets.RotateRecipient(ctx, in.Environment, access.By(ctx))
	if err != nil {
		return nil, err
	}
	return answer(recipients)
}
