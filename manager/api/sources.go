package api

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/gitswarm/gitswarm/internal/util/shellwords"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

type sourceParam struct {
	Source string `path:"source" maxLength:"255"`
}

func (s *Server) sourceRoutes(to router) {
	add(to, reading("list-sources", "/v1/sources", "List watched repositories"), s.listSources)
	add(to, reading("get-source", "/v1/sources/{source}", "Get a watched repository"), s.getSource)
	add(to, acting("add-source", "/v1/sources", "Watch a repository"), s.addSource)
	add(to, acting("set-source", "/v1/sources/{source}", "Update a source's settings and fetch it"), s.setSource)
	add(to, acting("sync-source", "/v1/sources/{source}/sync", "Fetch a source now and wait for the result"), s.syncSource)
	add(to, huma.Operation{
		OperationID: "remove-source", Method: http.MethodDelete, Path: "/v1/sources/{source}",
		Summary: "Stop watching a repository; its stacks keep running", DefaultStatus: http.StatusOK,
	}, s.removeSource)
	add(to, acting("purge-source", "/v1/sources/{source}/purge", "Remove a source with its stacks, variables, keys and tokens"), s.purgeSource)
	s.webhookRoutes(to)
}

func (s *Server) listSources(ctx context.Context, _ *none) (*body[[]Source], error) {
	return answer(s.sources(ctx))
}

func (s *Server) getSource(ctx context.Context, in *sourceParam) (*body[Source], error) {
	source, err := s.source(ctx, in.Source)
	if err != nil {
		return nil, err
	}
	source.TraefikLabels = s.stacksWithIgnoredLabels(ctx, source.ID)
	return answer(source)
}

func (s *Server) addSource(ctx context.Context, in *struct{ Body SourceRequest }) (*body[Source], error) {
	r := in.Body
	_, rest, _ := strings.Cut(r.URL, "://")
	authority, _, _ := strings.Cut(rest, "/")
	if at := strings.LastIndex(authority, "@"); at >= 0 && strings.Contains(authority[:at], ":") {
		return nil, Invalid("the URL must not contain a password", "use --git-user and --git-token-file instead")
	}
	id, err := s.Sources.AddSource(ctx, NewSource{
		URL: r.URL, Branch: r.Branch, Path: r.Path, Environment: r.Environment, Approved: r.Approved,
		Poll: time.Duration(r.PollSeconds) * time.Second, CredentialFrom: swarm.SourceID(r.CredentialFrom),
		Credential: swarm.Credential{
			Username: r.Username, Password: r.Password, SSHKey: []byte(r.SSHKey), KnownHosts: []byte(r.KnownHosts),
			GitHubAppID: r.GitHubAppID, GitHubAppKey: []byte(r.GitHubAppKey),
		},
	}, access.By(ctx))
	if err != nil {
		return nil, err
	}
	return s.getSource(ctx, &sourceParam{Source: string(id)})
}

func (s *Server) syncSource(ctx context.Context, in *sourceParam) (*body[Source], error) {
	if _, err := s.getSource(ctx, in); err != nil {
		return nil, err
	}
	if err := s.Sources.SyncSource(ctx, swarm.SourceID(in.Source)); err != nil {
		return nil, err
	}
	return s.getSource(ctx, in)
}

func (s *Server) removeSource(ctx context.Context, in *sourceParam) (*body[Done], error) {
	source, err := s.source(ctx, in.Source)
	if err != nil {
		return nil, err
	}
	if err := s.Sources.RemoveSource(ctx, swarm.SourceID(in.Source), access.By(ctx)); err != nil {
		return nil, err
	}
	text := fmt.Sprintf("source %s is no longer watched; its stacks keep running", in.Source)
	if len(source.Stacks) > 0 {
		text += fmt.Sprintf("\nto deploy them from git again: %s\nto remove them: gitswarm source rm %s --purge", addCommand(source), in.Source)
	}
	return answer(Done{Text: text})
}

// addCommand returns the command that adds a source again. A stored credential is gone by then.
func addCommand(source Source) string {
	words := []string{"gitswarm", "source", "add"}
	for _, flag := range [][2]string{{"--repo", source.URL}, {"--branch", source.Branch}, {"--path", source.Path}, {"--env", source.Environment}} {
		if flag[1] != "" {
			words = append(words, flag[0], shellwords.Quote(flag[1]))
		}
	}
	if source.Credential {
		words = append(words, "(with the flags for its credentials)")
	}
	return strings.Join(words, " ")
}

func (s *Server) purgeSource(ctx context.Context, in *struct {
	Source string `path:"source" maxLength:"255" doc:"may have been removed already"`
	Body   struct {
		DryRun bool `json:"dryRun,omitempty" doc:"list what would be removed, and change nothing"`
	}
}) (*body[SourcePurge], error) {
	purge, err := s.fullSources().PurgeSource(ctx, swarm.SourceID(in.Source), in.Body.DryRun, access.By(ctx))
	if err != nil {
		return nil, err
	}
	return answer(purge)
}

func (s *Server) setSource(ctx context.Context, in *struct {
	Source string `path:"source" maxLength:"255"`
	Body   SourceUpdate
}) (*body[Source], error) {
	param := &sourceParam{in.Source}
	if _, err := s.getSource(ctx, param); err != nil {
		return nil, err
	}
	update := in.Body
	change := SourceChange{
		Branch: update.Branch, Path: update.Path, Environment: update.Environment,
		Credential: CredentialChange{
			Username: update.Username, Password: update.Password, SSHKey: update.SSHKey, KnownHosts: update.KnownHosts,
			GitHubAppID: update.GitHubAppID, GitHubAppKey: update.GitHubAppKey,
		},
	}
	if update.PollSeconds != nil {
		change.Poll = new(time.Duration(*update.PollSeconds) * time.Second)
	}
	if rule, ok := status.DiscoveryOf(update.Discovery); ok {
		change.Discovery = &rule
	}
	if err := s.Sources.SetSource(ctx, swarm.SourceID(in.Source), change, access.By(ctx)); err != nil {
		return nil, err
	}
	return s.syncSource(ctx, param)
}
