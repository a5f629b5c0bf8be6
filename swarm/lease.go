package swarm

import "time"

// LeaseDuration is how long a task with TaskSpec.Leased may run after its node last asked the
// leader for a lease and was granted one. Nodes and managers of all builds must agree on it.
const LeaseDuration = 15 * time.Second
