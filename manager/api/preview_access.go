package api

import (
	"context"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/previewauth"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/swarm"
)

type (
	sharePreviewParams struct {
		Name   string `path:"preview" maxLength:"255"`
		Source string `query:"source" maxLength:"255" doc:"required if several sources have a preview with this name"`
		TTL    string `query:"ttl" maxLength:"20" doc:"lifetime of the links, such as 3d or 12h; defaults to the preview's remaining time"`
	}
	openPreviewParams struct {
		Name   string `path:"preview" maxLength:"255"`
		Source string `query:"source" maxLength:"255" doc:"required if several sources have a preview with this name"`
		Body   control.PreviewVisit
	}
)

func (s *Server) previewAccessRoutes(to router) {
	add(to, acting("share-preview", "/v1/previews/{preview}/links", "Create share links that open a preview without a password"), s.sharePreview)
	add(to, huma.Operation{
		OperationID: "revoke-preview-links", Method: http.MethodDelete, Path: "/v1/previews/{preview}/links",
		Summary: "Revoke all share links of a preview and end its sessions", DefaultStatus: http.StatusOK,
	}, s.revokePreviewLinks)
	add(to, acting("open-preview", "/v1/previews/{preview}/open", "Get a short-lived URL that logs a browser in to a preview"), s.openPreview)
}

func (s *Server) sharePreview(ctx context.Context, in *sharePreviewParams) (*body[control.PreviewLinks], error) {
	source, err := s.previewSource(ctx, in.Source)
	if err != nil {
		return nil, err
	}
	ttl, err := parseTTL(in.TTL)
	if err != nil {
		return nil, err
	}
	links, err := s.previews().SharePreview(ctx, source, in.Name, ttl)
	if err != nil {
		return nil, err
	}
	return answer(links)
}

func (s *Server) revokePreviewLinks(ctx context.Context, in *previewParams) (*body[Done], error) {
	source, err := s.previewSource(ctx, in.Source)
	if err != nil {
		return nil, err
	}
	if err := s.previews().RevokeLinks(ctx, source, in.Name, access.By(ctx)); err != nil {
		return nil, err
	}
	index, text := s.View().Index(), "revoked the links of preview "+in.Name+" and ended its sessions"
	if s.awaitNodes(ctx, index); !s.streams().Follow(index) {
		text += "\nsome nodes have not confirmed this yet, and accept the links until they do; see `gitswarm node ls`"
	}
	return answer(Done{Text: text})
}

func (s *Server) openPreview(ctx context.Context, in *openPreviewParams) (*body[control.PreviewVisit], error) {
	source, err := s.previewSource(ctx, in.Source)
	if err != nil {
		return nil, err
	}
	caller := access.CallerOf(ctx)
	login := previewauth.Login{Until: time.Now().Add(previewauth.SessionTTL), Token: caller.Token, Session: caller.Session}
	if caller.Session != 0 { // its logout is remembered for no longer
		login.Until = caller.Session.Began().Add(swarm.SessionAge)
	}
	if token := access.TokenOf(s.tokens(), caller.Token); token.ID != "" && token.Expired(login.Until) {
		login.Until = token.Expires
	}
	url, err := s.previews().OpenPreview(ctx, source, in.Name, in.Body.URL, login)
	if err != nil {
		return nil, err
	}
	return answer(control.PreviewVisit{URL: url})
}
