package runtime

import (
	"github.com/gitswarm/gitswarm/nodeagent/runtime/shim"
	"github.com/gitswarm/gitswarm/swarm"
)

// OOMKills returns how many processes the OOM killer has ended in each running container that
// has lost any. The counters are the kernel's, so they include kills while the daemon was stopped.
func (r *Runtime) OOMKills() map[swarm.TaskID]int {
	running := make(map[swarm.TaskID]string)
	r.mu.Lock()
	for id, t := range r.tasks {
		if t.life != nil && t.life.exit == nil {
			running[id] = t.cid
		}
	}
	r.mu.Unlock()

	kills := make(map[swarm.TaskID]int)
	for id, cid := range running {
		if n := shim.OOMKills(r.cgroup(cid)); n > 0 {
			kills[id] = n
		}
	}
	return kills
}

// HostOOMKills returns how many processes the OOM killer has ended on the host since it booted,
// in any cgroup. OOMKills does not grow unless this does.
func (r *Runtime) HostOOMKills() int { return shim.HostOOMKills() }
