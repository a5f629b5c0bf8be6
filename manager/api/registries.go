package api

import (
	"context"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/swarm"
)

func (s *Server) registryRoutes(to router) {
	add(to, reading("list-registries", "/v1/registries", "List container registries, without their credentials"), s.listRegistries)
	add(to, acting("set-registry", "/v1/registries", "Configure a registry; credentials are verified before they are stored"), s.setRegistry)
	add(to, huma.Operation{
		OperationID: "remove-registry", Method: http.MethodDelete, Path: "/v1/registries/{registry}",
		Summary: "Remove a registry and its credential", DefaultStatus: http.StatusOK,
	}, s.removeRegistry)
}

func (s *Server) listRegistries(context.Context, *none) (*body[[]Registry], error) {
	registries := []Registry{}
	for _, r := range s.Registries.Registries() {
		registries = append(registries, Registry{
			Host: r.Host, Username: r.Username, Credential: r.Credential != "", PlainHTTP: r.PlainHTTP, Authority: len(r.Authority) > 0, Mirror: r.Mirror, Changed: r.Changed,
		})
	}
	return answer(registries)
}

func (s *Server) setRegistry(ctx context.Context, in *struct{ Body RegistryRequest }) (*body[Done], error) {
	r := in.Body
	change := RegistryChange{Host: swarm.RegistryHost(r.Host), PlainHTTP: r.PlainHTTP, Authority: []byte(r.Authority), Mirror: r.Mirror}
	text := "registry " + change.Host + " was updated"
	if r.Password != nil {
		if *r.Password == "" {
			return nil, Invalid("the password is empty", "pass it on standard input: gitswarm registry login "+change.Host+" -u USER < FILE")
		}
		change.Credential = &swarm.Credential{Username: r.Username, Password: *r.Password}
		text = "registry " + change.Host + " accepted the credential; all nodes will use it to pull images"
		if _, path, _ := strings.Cut(r.Host, "/"); path != "" && !strings.Contains(r.Host, "://") {
			text += "\nIt is used for all images of " + change.Host + ", not only for " + path + ". For a token per path, use registry_config."
		}
	}
	if err := s.Registries.SetRegistry(ctx, change, access.By(ctx)); err != nil {
		return nil, err
	}
	return answer(Done{Text: text})
}

func (s *Server) removeRegistry(ctx context.Context, in *struct {
	Registry string `path:"registry" maxLength:"255"`
}) (*body[Done], error) {
	host := swarm.RegistryHost(in.Registry)
	if err := s.Registries.RemoveRegistry(ctx, host, access.By(ctx)); err != nil {
		return nil, err
	}
	return answer(Done{Text: "removed registry " + host + " and its credential"})
}
