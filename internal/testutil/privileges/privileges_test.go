package privileges

import (
	"os/exec"
	"strings"
	"testing"
)

func TestProbeJudgesWhatRootCanDo(t *testing.T) {
	Require(t, Containers)
	const readOnlyCgroups = `unshare --mount sh -c 'mount -n -t tmpfs -o ro none /sys/fs/cgroup && exec "$@"' sh`
	for _, c := range []struct{ wrapper, level, want string }{
		{"setpriv --bounding-set=-chown", "root", "cannot give files to other users"},
		{"setpriv --bounding-set=-sys_admin", "root", ""},
		{"setpriv --bounding-set=-sys_admin", "containers", "cannot create namespaces"},
		{"setpriv --bounding-set=-net_admin", "namespaces", "cannot change network settings"},
		{readOnlyCgroups, "namespaces", ""},
		{readOnlyCgroups, "containers", "cannot create cgroups"},
	} {
		output, err := exec.Command("sh", "-c", c.wrapper+` "$0" `+c.level, probePath()).CombinedOutput()
		if (err == nil) != (c.want == "") || !strings.Contains(string(output), c.want) {
			t.Errorf("%s probe %s: got %q (%v), want %q", c.wrapper, c.level, output, err, c.want)
		}
	}
}
