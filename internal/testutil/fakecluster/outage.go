package fakecluster

import (
	"context"
	"encoding/json"

	"github.com/gitswarm/gitswarm/manager/api"
)

// exampleOutage has one entry of each kind. The fake cluster has no scheduler that could produce it.
const exampleOutage = `{
	"nodes": ["w1"],
	"managers": {"voters": 3, "left": 2, "summary": "The managers keep their quorum (2 of 3 left)."},
	"services": [
		{"service": "shop/db", "outcome": "down", "before": 1, "summary": "db.1 waits: volume shop/data is on w1, which is down"},
		{"service": "shop/web", "outcome": "recovers", "before": 3, "during": 2, "after": 3, "summary": "web.2 restarts on w3"}
	],
	"groups": [{"stack": "shop", "name": "etcd", "outcome": "degraded", "summary": "keeps its quorum: 2 of 3 members left, 2 needed"}],
	"data": [{"kind": "volume", "name": "shop/data", "node": "w1", "recovery": "none", "summary": "everything; no standby copy or backup survives"}]
}`

func (manager) PlanOutage(context.Context, api.OutageRequest) (outage api.Outage, err error) {
	err = json.Unmarshal([]byte(exampleOutage), &outage)
	return outage, err
}
