package builds

import (
	"context"
	"errors"
	"maps"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func (c *cluster) ImageCommand(ctx context.Context, node swarm.NodeID, command wire.ImageCommand) (wire.ImageResult, error) {
	return wire.ImageResult{}, c.block(ctx, "remove "+command.Name+"@"+string(node))
}

func TestPreviewStartsFromProductionsCacheAndTakesItsOwnAlong(t *testing.T) {
	inCluster(t, []string{"amd64", "amd64"}, func(c *cluster) {
		node, _ := c.Store.View().Node("n2")
		node.Description.Level = previewenv.Level
		must(c.t, c.propose(store.Command{PutNode: &node}))
		id := c.push("shop", "1")
		c.finish("shop@n1", errors.New("connection lost"))
		time.Sleep(maxBackoff)
		c.finish("shop@n2", nil)
		c.finish("copy", nil)
		production, _ := c.Store.View().Build(id)
		production.Bases = map[string]swarm.Digest{"alpine": "sha256:1"}
		must(c.t, c.propose(store.Command{UpdateBuilds: &store.UpdateBuilds{Put: []swarm.Build{production}}}))

		id = c.push("pr-shop", "2")
		preview, _ := c.Store.View().Build(id)
		c.expect("pr-shop@n2", "shop accepted")
		if r := c.latest.Load(); r.Seed != cacheScope(production) || r.Scope == r.Seed || !maps.Equal(preview.Bases, production.Bases) {
			c.t.Errorf("the preview has scope %q, seed %q and base images %v", r.Scope, r.Seed, preview.Bases)
		}
		c.finish("pr-shop@n2", nil)
		c.finish("copy", nil)
		time.Sleep(2 * sweepInterval)
		c.expect("pr-shop accepted", "shop accepted")

		record, _ := c.Store.View().Stack("pr-shop")
		must(c.t, c.propose(store.Command{Decide: &store.Decide{Decision: swarm.Decision{Stack: record.Name, Version: record.Version, Gone: true}}}))
		removal := "remove " + cacheScope(preview) + "@n2"
		for _, err := range []error{errors.New("connection lost"), nil} {
			time.Sleep(2 * sweepInterval)
			c.expect(removal, "shop accepted")
			c.finish(removal, err)
		}
		time.Sleep(2 * sweepInterval)
		c.expect("shop accepted")

		if c.push("shop", "3"); c.latest.Load().Seed != "" {
			c.t.Errorf("production starts from %q", c.latest.Load().Seed)
		}
	})
}
