package main

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// ApplyPreview deploys a preview of the shop stack. It rejects the ref "refused" and reports no
// changes for the ref "readme". The ref "next" has a newer commit.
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
	c.do(store.Command{By: by, AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{{Name: name, Path: "shop", Head: head, Preview: preview}}}})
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
