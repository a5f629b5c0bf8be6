package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/gitswarm/gitswarm/internal/security/identity"
	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/manager/admission"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

var errNoAutolock = errors.New("autolock is disabled: enable it with `gitswarm cluster set --autolock=true`")

// JoinToken returns the join token for a role. If rotate is set, it first replaces the token, which
// invalidates the old one. Nodes that have already joined are not affected.
func (s *Controller) JoinToken(ctx context.Context, role string, rotate bool, by string) (string, error) {
	if rotate {
		err := s.update(ctx, by, func(c *swarm.Cluster) error {
			token, err := identity.NewToken(c.Authority)
			if role == swarm.RoleManager {
				c.Tokens.Manager = token
			} else {
				c.Tokens.Worker = token
			}
			return err
		})
		if err != nil {
			return "", fmt.Errorf("rotate %s token: %w", role, err)
		}
	}
	cluster, known := s.store.View().Cluster()
	if !known {
		return "", fmt.Errorf("get %s token: %w", role, admission.ErrNoCluster)
	}
	if role == swarm.RoleManager {
		return cluster.Tokens.Manager, nil
	}
	return cluster.Tokens.Worker, nil
}

// UnlockKey returns the key that unlocks managers, or an error if autolock is disabled. If rotate
// is set, it first replaces the key.
func (s *Controller) UnlockKey(ctx context.Context, rotate bool, by string) (string, error) {
	if rotate {
		err := s.update(ctx, by, func(c *swarm.Cluster) error {
			if c.UnlockKey == nil {
				return errNoAutolock
			}
			c.UnlockKey = seal.NewUnlockKey()
			return nil
		})
		if err != nil {
			return "", fmt.Errorf("rotate unlock key: %w", err)
		}
	}
	cluster, known := s.store.View().Cluster()
	if !known {
		return "", fmt.Errorf("get unlock key: %w", admission.ErrNoCluster)
	}
	if cluster.UnlockKey == nil {
		return "", fmt.Errorf("get unlock key: %w", errNoAutolock)
	}
	return seal.FormatUnlockKey(cluster.UnlockKey), nil
}

// PutToken stores a user's API token.
func (s *Controller) PutToken(ctx context.Context, token swarm.UserToken, by string) error {
	return s.propose(ctx, store.Command{By: by, PutToken: &token})
}

// DropToken revokes a user's API token.
func (s *Controller) DropToken(ctx context.Context, id, by string) error {
	return s.propose(ctx, store.Command{By: by, DropToken: &id})
}

// LogOut ends a session that the tokens admit.
func (s *Controller) LogOut(ctx context.Context, tokens []string, session swarm.Session) error {
	return s.propose(ctx, store.Command{LogOut: &store.LogOut{Tokens: tokens, Session: session}})
}
