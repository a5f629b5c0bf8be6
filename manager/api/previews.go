package api

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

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
		Name   string `path:"preview" maxLength:"40"`
		Source string `query:"source" maxLength:"255" doc:"required if several sources have a preview with this name"`
	}
	extendPreviewParams struct { // repeats previewParams because the router ignores unexported embedded types
		Name   string `path:"preview" maxLength:"40"`
		Source string `query:"source" maxLength:"255" doc:"required if several sources have a preview with this name"`
		TTL    string `query:"ttl" maxLength:"20" doc:"new TTL from now, such as 3d or 12h; defaults to the maximum that the repository allows"`
	}
)

func (s *Server) previewRoutes(to router) {
	add(to, reading("list-previews", "/v1/previews", "List pull request previews"), s.listPreviews)
	add(to, acting("apply-preview", "/v1/previews", "Deploy a preview of a pull request alongside production"), s.applyPreview)
	add(to, acting("extend-preview", "/v1/previews/{preview}/extend", "Extend the TTL of a preview"), s.extendPreview)
	add(to, huma.Operation{
		OperationID: "remove-preview", Method: http.MethodDelete, Path: "/v1/previews/{preview}",
		Summary: "Remove a preview and all its resources", DefaultStatus: http.StatusOK,
	}, s.removePreview)
	s.previewAccessRoutes(to)
}

func (s *Server) listPreviews(ctx context.Context, _ *none) (*body[[]Preview], error) {
	return answer(previewsOf(s.snapshot(ctx).Snapshot))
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
	for _, preview := range previewsOf(s.snapshot(ctx).Snapshot) {
		if slices.Contains(preview.Stacks, string(login.Stacks[0])) {
			preview.User, preview.Password, preview.Warnings = login.User, login.Password, login.Warnings
			return answer(preview)
		}
	}
	return nil, Conflict("preview "+order.Name+" was removed during the request", "apply it again")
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

// previewsOf groups preview stacks into previews, sorted by source and name.
func previewsOf(snap Snapshot) []Preview {
	found := map[[2]string]*Preview{}
	for _, stack := range status.New(snap).Previews {
		info := stack.Preview
		p := found[[2]string{info.Source, info.Name}]
		if p == nil {
			p = &Preview{Name: info.Name, Source: info.Source, Environment: stack.Environment, URLs: []string{}, Runtime: status.RuntimeHealthy}
			found[[2]string{info.Source, info.Name}] = p
		}
		p.Ref, p.Revision, p.By, p.Until = info.Ref, cmp.Or(stack.Accepted, p.Revision), info.By, info.Until
		p.URLs, p.Stacks = append(p.URLs, info.URLs...), append(p.Stacks, stack.Name)
		if stack.Runtime != status.RuntimeHealthy && (stack.Runtime != status.RuntimeIdle || p.Runtime == status.RuntimeHealthy) {
			p.Runtime = stack.Runtime
		}
		p.Idle = cmp.Or(p.Idle, info.Idle)
		if stack.Why != "" {
			p.Why = strings.TrimPrefix(p.Why+"; "+stack.Why, "; ")
		}
	}
	list := []Preview{}
	for _, key := range slices.SortedFunc(maps.Keys(found), func(a, b [2]string) int { return slices.Compare(a[:], b[:]) }) {
		list = append(list, *found[key])
	}
	return list
}
