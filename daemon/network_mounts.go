package daemon

import (
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
)

// maxNetworkMounts bounds the node's description.
const maxNetworkMounts = 64

// networkFileSystems show the same files on every host that mounts them.
var networkFileSystems = []string{
	"beegfs", "ceph", "cifs", "fuse.ceph-fuse", "fuse.gcsfuse", "fuse.glusterfs", "fuse.juicefs", "fuse.rclone", "fuse.s3fs",
	"fuse.seaweedfs", "fuse.sshfs", "gfs2", "gpfs", "lustre", "nfs", "nfs4", "ocfs2", "smb3",
}

// networkMounts returns swarm.NodeDescription.NetworkMounts. It leaves out the shares that the daemon mounts for
// containers. If the mounts cannot be listed, every directory counts as local, which is the safe assumption.
func (c Config) networkMounts() (dirs []string) {
	mounts, _ := mountinfo.GetMounts(mountinfo.FSTypeFilter(networkFileSystems...))
	for _, m := range mounts {
		if !strings.HasPrefix(m.Mountpoint, c.DataDir+"/") && !strings.HasPrefix(m.Mountpoint, c.RunDir+"/") {
			dirs = append(dirs, m.Mountpoint)
		}
	}
	dirs = slices.Compact(slices.Sorted(slices.Values(dirs)))
	return dirs[:min(len(dirs), maxNetworkMounts)]
}
