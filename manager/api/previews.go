package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/gitswarm/gitswarm/internal/previewenv"
	timespan "github.com/gitswarm/gitswarm/internal/util/duration"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// Previews manages preview environments: temporary copies of stacks for pull requests.
type Previews interface {
	ApplyPreview(ctx context.Context, order PreviewOrder, by string) (PreviewLogin, error)
	// EndPreview and ExtendPreview look up the preview by name. The source is needed only if the
	// name is ambiguous.
	EndPreview(ctx context.Context, source swarm.SourceID, name, by string) ([]swarm.StackName, error)
	ExtendPreview(ctx context.Context, source swarm.SourceID, name string, ttl time.Duration, by string) (time.Time, error)
}

type (
	previewParams struct {
		Name   string `path:"preview" maxLength:"255"`
		Source string `query:"source" maxLength:"255" doc:"required if several sources have a preview with this name"`
	}
	extendPreviewParams struct { // repeats previewParams because the router ignores unexported embedded types
		Name   string `path:"preview" maxLength:"255"`
		Source string `query:"source" maxLength:"255" doc:"required if several sources have a preview with this name"`
		TTL    string `query:"ttl" maxLength:"20" doc:"new TTL from now, such as 3d or 12h; defaults to the maximum that the repository allows"`
	}
)

func (s *Server) previewRoutes(to router) {
	add(to, reading("list-previews", "/v1/previews", "List pull request previews"), s.listPreviews)
	add(to, acting("apply-preview", "/v1/previews", "Deploy a preview of a pull request alongside production"), s.applyPreview)
	add(to, reading("inspect-preview", "/v1/previews/{preview}", "Show a preview with its password"), s.inspectPreview)
	add(to, acting("extend-preview", "/v1/previews/{preview}/extend", "Extend the TTL of a preview"), s.extendPreview)
	add(to, acting("reset-preview", "/v1/previews/{preview}/reset", "Begin to replace a preview's data with fresh data"), s.resetPreview)
	add(to, huma.Operation{
		OperationID: "remove-preview", Method: http.MethodDelete, Path: "/v1/previews/{preview}",
		Summary: "Remove a preview and all its resources", DefaultStatus: http.StatusOK,
	}, s.removePreview)
	s.previewAccessRoutes(to)
}

func (s *Server) listPreviews(ctx context.Context, _ *none) (*body[[]Preview], error) {
	return answer(s.visiblePreviews(ctx))
}

func (s *Server) inspectPreview(ctx context.Context, in *previewParams) (*body[Preview], error) {
	source, err := s.previewSource(ctx, in.Source)
	if err != nil {
		return nil, err
	}
	login, err := s.previews().PreviewLogin(ctx, source, in.Name)
	if err != nil {
		return nil, err
	}
	return s.previewWith(ctx, in.Name, login)
}

func (s *Server) applyPreview(ctx context.Context, in *struct{ Body PreviewRequest }) (*body[Preview], error) {
	source, err := s.previewSource(ctx, in.Body.Source)
	if err != nil {
		return nil, err
	}
	ttl, err := parseTTL(in.Body.TTL)
	if err != nil {
		return nil, err
	}
	order := PreviewOrder{Name: in.Body.Name, Ref: in.Body.Ref, Source: source, Images: in.Body.Images, Variables: in.Body.Variables, TTL: ttl}
	for _, name := range in.Body.Stacks {
		order.Stacks = append(order.Stacks, swarm.StackName(name))
	}
	login, err := s.Previews.ApplyPreview(ctx, order, access.By(ctx))
	if err != nil {
		return nil, err
	}
	return s.previewWith(ctx, order.Name, login)
}

// previewWith returns the preview that has the stacks of a login, including its credentials.
func (s *Server) previewWith(ctx context.Context, name string, login PreviewLogin) (*body[Preview], error) {
	for _, preview := range s.visiblePreviews(ctx) {
		if slices.Contains(preview.Stacks, string(login.Stacks[0])) {
			preview.User, preview.Password, preview.Warnings = login.User, login.Password, login.Warnings
			return answer(preview)
		}
	}
	return nil, Conflict("preview "+name+" was removed during the request", "apply it again")
}

func (s *Server) removePreview(ctx context.Context, in *previewParams) (*body[Done], error) {
	source, err := s.previewSource(ctx, in.Source)
	if err != nil {
		return nil, err
	}
	stacks, err := s.Previews.EndPreview(ctx, source, in.Name, access.By(ctx))
	if err != nil {
		return nil, err
	}
	done := Done{Text: fmt.Sprintf("removed preview %s and its volumes", in.Name)}
	for _, name := range stacks {
		done.Stacks = append(done.Stacks, string(name))
	}
	return answer(done)
}

func (s *Server) extendPreview(ctx context.Context, in *extendPreviewParams) (*body[Done], error) {
	source, err := s.previewSource(ctx, in.Source)
	if err != nil {
		return nil, err
	}
	ttl, err := parseTTL(in.TTL)
	if err != nil {
		return nil, err
	}
	until, err := s.Previews.ExtendPreview(ctx, source, in.Name, ttl, access.By(ctx))
	if err != nil {
		return nil, err
	}
	return answer(Done{Text: fmt.Sprintf("preview %s now expires at %s", in.Name, until.Format(time.RFC3339))})
}

// previewSource returns the source that a preview request applies to. If the request names no
// source, the default is the source that the caller's token is restricted to. It returns an error
// if previews are not supported.
func (s *Server) previewSource(ctx context.Context, source string) (swarm.SourceID, error) {
	if s.Previews == nil {
		return "", Fail(http.StatusNotImplemented, "this manager does not support previews", "")
	}
	return s.selectSource(ctx, source)
}

func parseTTL(text string) (time.Duration, error) {
	if text == "" {
		return 0, nil
	}
	ttl, err := timespan.Parse(text, time.Second)
	if err != nil {
		return 0, Invalid(err.Error(), "")
	}
	return ttl, nil
}

// visiblePreviews returns the previews that the caller may see, sorted by source and name.
func (s *Server) visiblePreviews(ctx context.Context) []Preview {
	snap := s.snapshot(ctx).Snapshot
	return previewsOf(snap, previewenv.Join(snap.Stacks, records(s.View()).PreviewRecord))
}

func previewsOf(snap Snapshot, all []previewenv.Preview) []Preview {
	list := []Preview{}
	for _, preview := range all {
		state := preview.State()
		p := Preview{
			Name: preview.Name, Source: string(preview.Source), Environment: snap.EnvironmentOf(preview.Source), Ref: preview.Ref,
			Revision: string(preview.Request.Revision), Serving: string(state.Serving), State: state.Phase, Change: preview.Change.String(),
			By: preview.By, Until: preview.Until, Runtime: status.RuntimeHealthy, Images: preview.Request.Images(),
		}
		p.URLs = append([]string{}, preview.URLs(func(digest swarm.Digest) *swarm.Stack {
			stack, _ := snap.ContentOf(swarm.Rendered{Content: digest})
			return stack
		})...)
		var reasons []string
		for _, record := range preview.Stacks {
			stack := snap.StackOf(record)
			p.Stacks, p.Idle = append(p.Stacks, stack.Name), cmp.Or(p.Idle, stack.Preview.Idle)
			if stack.Runtime != status.RuntimeHealthy && (stack.Runtime != status.RuntimeIdle || p.Runtime == status.RuntimeHealthy) {
				p.Runtime = stack.Runtime
			}
			if why := cmp.Or(stack.Why, previewenv.StateOf(record).Why); why != "" {
				reasons = append(reasons, why)
			}
		}
		if state.Cause == previewenv.LoadingData || state.Cause == previewenv.NoData {
			reasons = []string{state.Why}
		}
		addPreviewData(&p, snap, preview)
		p.Why = status.HostNames(snap.Nodes).Replace(strings.Join(reasons, "; "))
		list = append(list, p)
	}
	return list
}
