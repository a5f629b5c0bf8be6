package nodeagent

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/previewauth"
	"github.com/gitswarm/gitswarm/nodeagent/network"
	"github.com/gitswarm/gitswarm/nodeagent/router"
	"github.com/gitswarm/gitswarm/swarm"
)

// previewSecrets returns the key and the local containers of each preview stack that has a login. The error
// lists the keys that could not be fetched.
func (k keyCache) previewSecrets(ctx context.Context, previews []swarm.AssignedPreview, config network.Config) (all map[swarm.StackName]router.PreviewSecrets, failed error) {
	for _, preview := range previews {
		if preview.Access.Password == "" {
			continue
		}
		var secrets router.PreviewSecrets
		if password, err := k.get(ctx, preview.Access.Password); err != nil {
			failed = errors.Join(failed, fmt.Errorf("fetch the login key of preview %s: %w", preview.Name, err))
		} else {
			secrets.Key = previewauth.NewKey(password, preview.Access.Salt)
		}
		own := network.Config{Networks: config.Networks}
		for _, container := range config.Endpoints {
			if slices.Contains(preview.Access.Stacks, container.Service.Stack()) {
				own.Endpoints = append(own.Endpoints, container)
			}
		}
		if len(own.Endpoints) > 0 {
			for _, address := range own.IsolatedAddresses() {
				secrets.Containers = append(secrets.Containers, address.Addr())
			}
		}
		if all == nil {
			all = map[swarm.StackName]router.PreviewSecrets{}
		}
		all[preview.Stack] = secrets
	}
	return all, failed
}
