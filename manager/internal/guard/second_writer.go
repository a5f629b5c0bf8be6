package guard

import (
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/dbserver"
	"github.com/gitswarm/gitswarm/internal/singlewriter"
	"github.com/gitswarm/gitswarm/swarm"
)

// CheckWriters refuses a service that would run on the data of another stack's instance of the same
// application. If its image does not declare that data, only a rollback or retry has a risk: a commit
// may mean to share the volume.
func (k Cluster) CheckWriters(c Change) (risks []swarm.Risk, _ *Refusal) {
	for _, w := range singlewriter.NewWriters(c.Before, c.Next) {
		for _, other := range k.Future().all {
			if other.Stack == w.Stack || other.Stack == c.Next.Was || other.Stack == c.Former {
				continue
			}
			more, refusal := k.checkPair(c, w, other)
			if refusal != nil {
				return nil, refusal
			}
			risks = append(risks, more...)
		}
		if other := k.Future().circle(w); other != "" {
			return nil, &Refusal{Text: fmt.Sprintf("%s takes over data from stack %s, which in turn waits for data from this stack; "+
				"move the services in separate commits, and let each finish before the next", w.Service.Name, other)}
		}
	}
	return risks, k.checkServers(c)
}

// checkServers refuses a database server that gains the volume or share of another stack's server, whatever
// their images are called. Host directories are left to checkPair and the nodes, which know where they are.
func (k Cluster) checkServers(c Change) *Refusal {
	for _, w := range singlewriter.WritersOf(c.Next) {
		old, _ := c.Before.Service(w.Service.Name)
		gained := slices.DeleteFunc(dbserver.FilesOf(w.Stack, w.Service), func(f dbserver.Files) bool {
			return f.Mount.Kind == swarm.MountBind || f.Varies("Service") || slices.ContainsFunc(dbserver.FilesOf(w.Stack, &old), f.Same)
		})
		if len(gained) == 0 {
			continue
		}
		if other, files, found := c.rivalOf(w, gained, k.Future().all); found {
			return &Refusal{Service: w.Service.Name, Text: singlewriter.SecondServer(w.Service.Name, string(other.ID()), files), Rival: other.Stack}
		}
		// A rollout waits for the former writer of a volume, but knows nothing of shares.
		remote := slices.DeleteFunc(gained, func(f dbserver.Files) bool { return !f.Remote() })
		if other, files, found := c.rivalOf(w, remote, k.Future().running); found {
			return &Refusal{Service: w.Service.Name, Rival: other.Stack, Follows: true, Text: fmt.Sprintf(
				"%s waits until %s has left its database files in %s; see `gitswarm status %s`", w.Service.Name, other.ID(), files, other.Stack)}
		}
	}
	return nil
}

// rivalOf returns the first server of another stack that opens one of a writer's data directories.
func (c Change) rivalOf(w singlewriter.Writer, own []dbserver.Files, others []singlewriter.Writer) (singlewriter.Writer, dbserver.Files, bool) {
	server, _ := dbserver.Of(w.Service)
	for _, other := range others {
		if other.Stack == w.Stack || other.Stack == c.Next.Was || other.Stack == c.Former {
			continue
		}
		rival, _ := dbserver.Of(other.Service)
		if files, same := dbserver.Common(own, rival.Files(other.Stack)); same && (server.Rivals(rival) || w.SameApplication(other.Writer)) {
			return other, files, true
		}
	}
	return singlewriter.Writer{}, dbserver.Files{}, false
}

func (k Cluster) checkPair(c Change, w, other singlewriter.Writer) (risks []swarm.Risk, _ *Refusal) {
	for _, mount := range w.Shared(other.Writer) {
		derived := (w.Service.Build != nil || other.Service.Build != nil) && other.MayKeepDataAt(mount.Target)
		same, data := derived || w.SameApplication(other.Writer), "volume "+k.shown(swarm.NewVolumeID(w.Stack, mount.Source))
		remedy := "remove one of them, or mount the volume read-only"
		if len(dbserver.FilesOf(w.Stack, w.Service)) == 0 {
			remedy = "remove one of them, mount the volume read-only, or set x-gitswarm.overlap if both can write it safely"
		}
		if mount.Kind != swarm.MountVolume { // if both are yet to be placed, the node that gets both checks this itself
			same, data = w.SameApplication(other.Writer) && k.reachesDirectory(w, other, mount), "the host directory "+mount.Source
			remedy += "; if each has its own directory, constrain them to different nodes"
		}
		if c.Rollback { // an earlier revision cannot be edited
			remedy = fmt.Sprintf("to move the data back, revert the commit that moved it to stack %s", other.Stack)
		}
		risk := c.risk(swarm.RiskSecondWriter, w.Service.Name, mount.WrittenData(w.Stack)+" "+string(other.ID()),
			"%s would write %s while %s does too", w.Service.Name, data, other.ID())
		switch {
		case !same:
		case slices.Contains(w.Service.DataPaths(), mount.Target):
			return nil, &Refusal{Service: w.Service.Name, Text: risk.Text + ", which corrupts a database; " + remedy, Rival: other.Stack}
		case c.Switch:
			risks = append(risks, risk)
		}
	}
	return risks, nil
}

// follows reports whether a writer shares data with a writer of another stack.
func follows(w, former singlewriter.Writer) bool {
	return former.Stack != w.Stack && len(w.Shared(former.Writer)) > 0
}
