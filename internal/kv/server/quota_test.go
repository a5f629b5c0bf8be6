package server_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// fill writes 10,000 keys under data/, and then sets the write rate.
func (c *cluster) fill(writeRate int) {
	c.limit(swarm.KVLimits{WriteRate: 1e6})
	for i := range 200 {
		c.want(web, txn(sets(fmt.Sprint("data/", i, "/"), 50)...), 200, "")
	}
	c.limit(swarm.KVLimits{WriteRate: writeRate})
	time.Sleep(time.Minute)
}

func (c *cluster) throttled() bool {
	stats := c.server.Stats()["shop"]
	return stats.Delayed+stats.Rejected > 0
}

func TestAnOperationOnAPrefixCostsOnlyTheKeysUnderIt(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.fill(100)
		replace := txn(append([]string{"delete-tree config/"}, sets("config/", 63)...)...)
		for range 3 {
			c.want(web, replace, 200, "")
		}
		if c.throttled() {
			t.Error("replacing a small prefix was throttled")
		}
		c.limit(swarm.KVLimits{WriteRate: 1})
		c.want(web, "DELETE /v1/kv/data/?recurse", 200, "true")
		c.want(web, "PUT /v1/kv/a", 429, "")
	})
}

func TestAScanIsThrottledEvenIfItsResponseIsSmall(t *testing.T) {
	for _, request := range []string{"GET /v1/kv/?keys&separator=/", txn("get-tree data/", "get missing")} {
		withCluster(t, func(t *testing.T, c *cluster) {
			c.fill(1)
			for range 50 {
				c.do(web, request)
			}
			if !c.throttled() {
				t.Errorf("%s was not throttled", request)
			}
		})
	}
}

func TestTheReadLimitCoversTransactionsThatWrite(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		for i := range 10 {
			c.want(web, fmt.Sprint("PUT /v1/kv/large/", i, " ", strings.Repeat("x", 400<<10)), 200, "true")
		}
		c.limit(swarm.KVLimits{WriteRate: 1})
		time.Sleep(time.Minute)
		c.want(web, txn("set first", "get-tree large/"), 200, "large/9")
		c.want(web, txn("set second", "get-tree large/"), 429, "reads too much")
		c.want(web, "GET /v1/kv/second", 404, "")
	})
}

func TestAManagerThatServesOnlyStaleReadsForgetsRemovedStacks(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.want(preview, "GET /v1/kv/a?stale&index=1&wait=1s", 404, "")
		c.report(preview, swarm.TaskFailed)
		record, _ := c.store.View().Stack("pr-1")
		c.propose(store.Command{Decide: &store.Decide{Decision: swarm.Decision{Stack: "pr-1", Version: record.Version, Forget: []swarm.TaskID{preview}, Gone: true}}})
		time.Sleep(time.Second)
		if stats := c.server.Stats(); len(stats) > 0 {
			t.Errorf("stats: %+v", stats)
		}
	})
}
