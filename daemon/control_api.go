package daemon

import (
	"github.com/gitswarm/gitswarm/internal/util/build"
	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/swarm"
)

func versionOf(node swarm.NodeID) api.Version {
	v := build.Version()
	v.Node = string(node)
	return v
}
