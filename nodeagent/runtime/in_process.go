package runtime

import (
	"context"
	"errors"

	containersapi "github.com/containerd/containerd/api/services/containers/v1"
	tasks "github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/snapshots"
	"github.com/containerd/containerd/v2/plugins"
	"github.com/containerd/containerd/v2/plugins/services"
	"github.com/containerd/plugin"
	"github.com/containerd/plugin/registry"
)

// inProcessPlugin gives the daemon the embedded containerd's services for containers, tasks and
// snapshots, so that it calls them without gRPC. Such calls have no default namespace: their context
// must come from paths.namespaced.
const inProcessPlugin = "io.gitswarm.client.v1"

type inProcessKey struct{}

// withInProcess returns a context for starting containerd, which then adds to options.
func withInProcess(ctx context.Context, options *[]client.Opt) context.Context {
	return context.WithValue(ctx, inProcessKey{}, options)
}

func init() { // containerd hands its services only to plugins, and has one registry of them
	registry.Register(&plugin.Registration{
		Type: inProcessPlugin, ID: "services", Requires: []plugin.Type{plugins.ServicePlugin}, InitFn: initInProcess,
	})
}

func initInProcess(ic *plugin.InitContext) (any, error) {
	found, err := ic.GetByType(plugins.ServicePlugin)
	if err != nil {
		return nil, err
	}
	options, ok1 := ic.Context.Value(inProcessKey{}).(*[]client.Opt)
	containers, ok2 := found[services.ContainersService].(containersapi.ContainersClient)
	running, ok3 := found[services.TasksService].(tasks.TasksClient)
	snapshotters, ok4 := found[services.SnapshotsService].(map[string]snapshots.Snapshotter)
	if !ok1 || !ok2 || !ok3 || !ok4 || snapshotters[snapshotter] == nil {
		return nil, errors.New("a service is not available in process") // calls over gRPC will say why
	}
	*options = append(*options, client.WithServices(
		client.WithContainerClient(containers), client.WithTaskClient(running), client.WithSnapshotters(snapshotters),
	))
	return struct{}{}, nil
}
