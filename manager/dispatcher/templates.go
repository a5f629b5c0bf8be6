package dispatcher

import (
	"context"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/swarm"
)

// Templates in a task spec are expanded when the task is assigned to a node. The node receives the
// expanded spec, which has its own digest. Expanded specs are not stored, because every manager
// derives identical bytes from the same state.

// templateValues returns the values for expanding a task's templates.
func templateValues(view cluster, task swarm.Task) swarm.TemplateValues {
	node, _ := view.Node(task.Node)
	return swarm.TemplateValues{
		Task: task.ID, Slot: task.Slot, Node: task.Node,
		Hostname: node.Description.Hostname, OS: node.Description.OS, Arch: node.Description.Arch,
	}
}

// expandSpec expands the templates in a task's spec. It returns the digest of the result and the
// corresponding Facts.
func expandSpec(facts Facts, task swarm.TemplateValues) (swarm.Digest, Facts) {
	spec := facts.Template.For(task)
	facts.Hostname, facts.Networks = spec.Hostname, spec.Networks
	return codec.DigestBytes(mustEncode(spec)), facts
}

// mustEncode returns spec in its storage and wire encoding.
func mustEncode(spec swarm.TaskSpec) []byte {
	data, err := codec.Encode(spec)
	if err != nil {
		panic("dispatcher: cannot encode a decoded spec: " + err.Error())
	}
	return data
}

// findExpandedSpec returns the expanded spec with the given digest, if it belongs to a task on
// node.
func (d *Dispatcher) findExpandedSpec(ctx context.Context, node swarm.NodeID, digest swarm.Digest) ([]byte, bool) {
	view := d.config.Store.View()
	for _, task := range view.TasksOn(node) {
		template := d.facts(ctx, task.Spec).Template
		if template == nil {
			continue
		}
		if data := mustEncode(template.For(templateValues(view, task))); codec.DigestBytes(data) == digest {
			return data, true
		}
	}
	return nil, false
}
