package status

import (
	"cmp"
	"slices"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/swarm"
)

// withHostVolumes returns the stored records of volumes together with those of host directories, sorted by ID.
func (s Snapshot) withHostVolumes() []swarm.KeptVolume {
	derived := s.HostDirectories.Volumes(s.resolve, s.Backups, s.Restores)
	if len(derived) == 0 {
		return s.Volumes
	}
	all := slices.Concat(s.Volumes, derived)
	slices.SortStableFunc(all, func(a, b swarm.KeptVolume) int { return cmp.Compare(a.ID, b.ID) })
	return all
}

// volumeContent is ContentOf with the host directories as volumes.
func (s Snapshot) volumeContent(revision swarm.Rendered) (*swarm.Stack, bool) {
	content, found := s.ContentOf(revision)
	return hostdir.AsVolumes(content, s.resolve), found
}

// unprotectedDirectories returns the API views of the host directories that have data but are no volumes: see hostdir.Roots.
func (s Snapshot) unprotectedDirectories() (views []Volume) {
	for _, c := range s.HostDirectories.Where(func(c hostdir.Claim) bool { return c.Role.Data && c.Role.Root == "" && c.HasData() && !c.TakenOver }) {
		id := string(hostdir.VolumeID(c.Service.Stack(), c.Path))
		at := slices.IndexFunc(views, func(v Volume) bool { return v.ID == id && v.Node == string(c.Node) })
		if at < 0 {
			view := Volume{ID: id, HostPath: c.Path, Node: string(c.Node), Hostname: s.listedHostname(c.Node), Created: c.Since, State: "no-copy"}
			if !s.there(c.Node) {
				view.State = "down"
			}
			at, views = len(views), append(views, view)
		}
		record, _ := s.Record(c.Service.Stack())
		if content, _ := s.ContentOf(Target(record)); hostdir.Writes(content, c) && !slices.Contains(views[at].Services, c.Service.Name()) {
			views[at].Services = append(views[at].Services, c.Service.Name())
		}
	}
	return views
}

// directoryRestores returns the ways to restore the host directories at the given paths of a stack's node.
func (s Snapshot) directoryRestores(stack swarm.StackName, node swarm.NodeID, paths ...string) (options []Option) {
	for _, v := range s.Volumes {
		root, isHost := hostdir.PathOf(v.ID)
		contains := func(dir string) bool { return hostdir.RootOf([]string{root}, dir) != "" }
		if isHost && v.Node == node && s.owner(v.ID) == stack && slices.ContainsFunc(paths, contains) {
			options = append(options, s.restoreOptions(s.copiesOf(v.ID), v)...)
		}
	}
	return options
}
