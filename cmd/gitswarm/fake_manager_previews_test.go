package main

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/gitswarm/gitswarm/internal/control/backend"
	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// ApplyPreview deploys a preview of the shop stack. It rejects the ref "refused" and reports no
// changes for the ref "readme". The ref "next" has a newer commit, "seeded" gets data, and "fork" is denied it.
func (c *fakeManager) ApplyPreview(_ context.Context, order api.PreviewOrder, by string) (api.PreviewLogin, error) {
	if order.Ref == "refused" {
		return api.PreviewLogin{}, &api.Failure{Status: http.StatusConflict, Code: api.CodeNotApplied, Detail: "nothing was started: shop/compose.yaml:5: no folders of the nodes"}
	}
	if order.Ref == "readme" {
		return api.PreviewLogin{}, &api.Failure{Status: http.StatusConflict, Code: api.CodeUnchanged, Detail: "preview pr-42: 77aa102 changes no stack"}
	}
	name := swarm.StackName(order.Name + "-shop")
	commit := cmp.Or(map[string]string{"next": "88bb203"}[order.Ref], "77aa102")
	head := c.render(string(name), commit, "ben", fmt.Sprint(order.Images, order.Variables, order.Stacks), []string{"web=1@web:1"})
	preview := &swarm.Preview{Name: order.Name, Source: worldSource, Ref: order.Ref, By: by, Until: time.Now().Add(order.TTL)}
	accept := &store.AcceptStacks{Stacks: []store.AcceptStack{{Name: name, Path: "shop", Head: head, Preview: preview}}}
	if request := (previewenv.Request{Revision: head.Revision, Untrusted: order.Ref == "fork"}); request.Untrusted || order.Ref == "seeded" {
		if !request.Untrusted {
			request.DataFrom = worldSource
		}
		accept.Preview = &previewenv.Record{Source: worldSource, Name: order.Name, Request: request}
	}
	c.do(store.Command{By: by, AcceptStacks: accept})
	return api.PreviewLogin{Stacks: []swarm.StackName{name}, User: "preview", Password: "secret"}, nil
}

func (c *fakeManager) EndPreview(_ context.Context, _ swarm.SourceID, name, by string) ([]swarm.StackName, error) {
	stack := swarm.StackName(name + "-shop")
	if _, found := c.store.View().Stack(stack); !found {
		return nil, &api.Failure{Status: http.StatusNotFound, Code: api.CodeMissing, Detail: fmt.Sprintf("there is no preview %q", name)}
	}
	c.do(store.Command{By: by, AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{{Name: stack, Removed: true}}}})
	return []swarm.StackName{stack}, nil
}

func (c *fakeManager) ExtendPreview(_ context.Context, _ swarm.SourceID, _ string, ttl time.Duration, _ string) (time.Time, error) {
	return time.Date(2026, 5, 1, 0, 0, 0, 0, time.UTC).Add(ttl), nil
}

func (c *fakeManager) PreviewLogin(_ context.Context, _ swarm.SourceID, name string) (api.PreviewLogin, error) {
	return api.PreviewLogin{Stacks: []swarm.StackName{swarm.StackName(name + "-shop")}, User: "preview", Password: "secret"}, nil
}

// fakeBackups has no backups, and can only reset previews.
type fakeBackups struct {
	backend.Unsupported
	world *world
}

func (fakeBackups) Backups() []swarm.Backup   { return nil }
func (fakeBackups) Restores() []swarm.Restore { return nil }
func (fakeBackups) Begin(context.Context, swarm.VolumeID, string) (swarm.Backup, error) {
	return swarm.Backup{}, backend.ErrUnsupported
}
func (fakeBackups) RemoveBackup(context.Context, swarm.VolumeID, string, string) error {
	return backend.ErrUnsupported
}
func (fakeBackups) Restore(context.Context, swarm.VolumeID, string, swarm.NodeID, string) (swarm.Restore, error) {
	return swarm.Restore{}, backend.ErrUnsupported
}

func (b fakeBackups) ResetPreview(_ context.Context, source swarm.SourceID, name, by string) error {
	volume := previewenv.Volume{ID: swarm.VolumeID(name + "-shop/data"), State: previewenv.Loading}
	b.world.do(store.Command{By: by, UpdatePreview: &previewenv.Update{Source: source, Name: name, Reset: true, Volumes: []previewenv.Volume{volume}}})
	return nil
}

func (w *world) setPreviewData(name string, state previewenv.VolumeState, reason string) {
	preview, _ := w.store.View().PreviewEnvironment(worldSource, name)
	w.do(store.Command{UpdatePreview: &previewenv.Update{Source: worldSource, Name: name, Volumes: []previewenv.Volume{{
		ID: swarm.VolumeID(name + "-shop/data"), State: state, Reason: reason, Resets: preview.Data.Resets,
		From: "shop/data", Taken: time.Date(2026, 5, 1, 4, 0, 0, 0, time.UTC), Size: 500 << 20, Masked: true,
	}}}})
}

func (w *world) endRehearsal(name string, migration, rollback previewenv.Verdict) {
	preview, _ := w.store.View().PreviewEnvironment(worldSource, name)
	r := previewenv.Rehearsal{
		Subject: preview.RehearsalSubject(), Ended: time.Now(), Migration: migration, Rollback: rollback,
		Steps:  []previewenv.Step{{Service: "shop/web.pre_start[0]", Took: 13 * time.Second, Failed: migration != previewenv.Worked}},
		Tables: []previewenv.Table{{Name: "item", Size: 1 << 20, Blocks: "reads and writes", Locked: time.Second, WritesBlocked: 2 * time.Second, Rewritten: true}},
	}
	if rollback != "" {
		r.Checks = []previewenv.Check{{Service: "shop/web", HealthCheck: true, Requests: []string{"GET /"}, Failed: r.RollbackFails()}}
	}
	w.do(store.Command{UpdatePreview: &previewenv.Update{Source: worldSource, Name: name, Rehearsal: &r}})
}
