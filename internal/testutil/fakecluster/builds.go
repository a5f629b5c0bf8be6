package fakecluster

import (
	"context"
	"io"
	"slices"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/swarm"
)

// Build makes the commit wait for a build of its first service, which has printed the given output.
func (c *Cluster) Build(name swarm.StackName, commit Commit, build swarm.Build, output string) {
	head := c.render(name, commit)
	head.Unbuilt = true
	build.ID, build.Source, build.Revision, build.Log = commit.ID, source, head.Revision, codec.DigestBytes([]byte(output))
	build.Services = []swarm.ServiceID{swarm.NewServiceID(name, commit.Services[0].Name)}
	problem := &swarm.Problem{Kind: swarm.ProblemBuilding, Builds: []string{build.ID}}
	if build.State == swarm.BuildFailed {
		problem.Kind = swarm.ProblemBuildFailed
	}
	c.update(func(s *state) {
		c.blobs[build.Log], build.Node = []byte(output), s.nodes[0].ID
		s.builds = append([]swarm.Build{build}, s.builds...)
		s.updateStack(name, func(r *swarm.StackRecord) { r.Head, r.Problem = head, problem })
	})
}

func (v view) Builds() []swarm.Build { return v.builds }

func (v view) Build(id string) (swarm.Build, bool) {
	if i := slices.IndexFunc(v.builds, func(b swarm.Build) bool { return b.ID == id }); i >= 0 {
		return v.builds[i], true
	}
	return swarm.Build{}, false
}

func (c manager) BuildLog(ctx context.Context, id string, _ bool, w io.Writer) error {
	build, _ := c.view().Build(id)
	output, err := c.Get(ctx, build.Log)
	if err == nil {
		_, err = w.Write(output)
	}
	return err
}
