package listening

import (
	"strconv"

	"github.com/gitswarm/gitswarm/nodeagent/internal/sockdiag"
	"github.com/gitswarm/gitswarm/swarm"
)

// querySockDiag lists the sockets in the calling thread's namespace. It is faster than readProc, but
// fails on kernels without the sock_diag modules.
func (t table) querySockDiag(exclude map[string]bool) ([]swarm.Port, error) {
	sockets, err := sockdiag.List(t.family, t.number, t.state)
	var all []swarm.Port
	for _, s := range sockets {
		if s.Port != 0 && !exclude[strconv.FormatUint(uint64(s.Inode), 10)] {
			all = append(all, t.port(s.Port, s.Local))
		}
	}
	return all, err
}
