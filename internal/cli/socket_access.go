package cli

import (
	"os"
	"os/user"
	"slices"
	"strconv"

	"github.com/gitswarm/gitswarm/manager/api/unixsocket"
)

// socketAdvice names the steps that the current user still needs to take to use the socket. The
// packages create the group, but other installations do not, and the daemon looks it up only when
// it starts.
func socketAdvice() string {
	const restart = "sudo systemctl restart gitswarm"
	const join = "sudo usermod -aG " + unixsocket.Group + " $USER"
	const then = "` and log in again; the group has root-equivalent access"
	group, err := user.LookupGroup(unixsocket.Group)
	if err != nil {
		return "use sudo, or run `sudo groupadd --system " + unixsocket.Group + " && " + join + " && " + restart + then
	}
	groups, _ := os.Getgroups()
	if slices.ContainsFunc(groups, func(id int) bool { return strconv.Itoa(id) == group.Gid }) {
		return "you are in its group, but the daemon may have started before the group existed; run `" + restart + "` (containers keep running)"
	}
	return "use sudo, or run `" + join + then
}
