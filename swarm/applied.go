package swarm

import "time"

// Applied records that an admin deployed a stack manually, bypassing git. Reconciliation of the
// stack is paused until the repository has the same content or the stack is resumed.
type Applied struct {
	By     string    `cbor:"1,keyasint,omitempty"`
	Reason string    `cbor:"2,keyasint,omitempty"`
	At     time.Time `cbor:"3,keyasint,omitzero"`
	Source SourceID  `cbor:"4,keyasint,omitempty"` // source that owns the stack

	FromDocker bool `cbor:"5,keyasint,omitempty"` // Docker still holds the published ports, and gitswarm takes them over

	Dir string `cbor:"250,keyasint,omitempty"` // the project's directory on the host; set only by `gitswarm up`

	// Tentative means that no earlier apply keeps git paused, so the pause ends if this one is rolled back.
	Tentative bool `cbor:"393,keyasint,omitempty" json:",omitempty"`
}

// Local reports whether `gitswarm up` deployed the stack. It has no source, and the first source
// with a stack of the same name takes it over. The receiver may be nil.
func (a *Applied) Local() bool { return a != nil && a.Dir != "" }

// CrashWindow is how long a container without a health check must run before `gitswarm up` reports success.
const CrashWindow = time.Second

// TakesPortsLevel is the first data level (state format version) at which nodes can take over
// published ports from Docker.
const TakesPortsLevel = 13

// TakesPorts reports whether the stack is being migrated from Docker. Docker still runs it, and its
// published ports are redirected to the healthy replicas in this cluster.
func (r StackRecord) TakesPorts() bool { return r.Applied != nil && r.Applied.FromDocker }

// ToDocker is the Applied.Reason of a stack whose migration is being reverted: Docker runs it
// again, and it is about to stop in this cluster.
const ToDocker = "it returns to Docker"

// GivesPorts reports whether new connections to the stack's published ports go to Docker. The
// replicas keep running to drain the open connections.
func (r StackRecord) GivesPorts() bool { return r.TakesPorts() && r.Applied.Reason == ToDocker }

// InDocker is the Applied.Reason of a stack that runs only in Docker, with no migration in
// progress.
const InDocker = "Docker runs it"

// RunsInDocker reports whether the stack is kept stopped until it is migrated from Docker.
func (r StackRecord) RunsInDocker() bool { return r.TakesPorts() && r.Applied.Reason == InDocker }

// EndHold returns the command to suggest for a manually applied stack, whose deployments from git
// are paused. This is normally `gitswarm stack resume`. If Docker may also be running the stack, it is
// `gitswarm import move`, because resuming would start a second copy.
func (r StackRecord) EndHold() string {
	if r.RunsInDocker() {
		return "gitswarm import move " + string(r.Name)
	}
	if r.TakesPorts() {
		return "gitswarm import move " + string(r.Name) + " --back"
	}
	return "gitswarm stack resume " + string(r.Name)
}

// String returns a description such as "applied by ana: git is down".
func (a Applied) String() string { return "applied by " + a.By + ": " + a.Reason }
