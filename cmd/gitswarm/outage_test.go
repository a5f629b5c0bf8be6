package main

import (
	"context"

	"github.com/gitswarm/gitswarm/manager"
	"github.com/gitswarm/gitswarm/manager/api"
)

// PlanOutage asks a real manager, which does not lead and so leaves the world's state alone.
func (w *world) PlanOutage(ctx context.Context, request api.OutageRequest) (api.Outage, error) {
	m, err := manager.New(manager.Config{Node: worldNode, Store: w.store, Blobs: w.blobs})
	if err != nil {
		return api.Outage{}, err
	}
	return m.PlanOutage(ctx, request)
}
