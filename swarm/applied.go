package swarm

import "time"

// Applied says that an admin gave a stack its content by hand. What its repository has
// of it waits until that is the same, or until somebody resumes the stack.
type Applied struct {
	By     string    `cbor:"1,keyasint,omitempty"`
	Reason string    `cbor:"2,keyasint,omitempty"`
	At     time.Time `cbor:"3,keyasint,omitzero"`
	Source SourceID  `cbor:"4,keyasint,omitempty"` // that the stack belongs to

	FromDocker bool `cbor:"5,keyasint,omitempty"` // Docker has its published ports still: they are taken from there
}

// TakesPortsLevel is that of the first build that takes published ports from Docker.
const TakesPortsLevel = 13

// TakesPorts reports whether Docker still runs the stack, too, and loses its published ports
// to the replicas that are healthy here.
func (r StackRecord) TakesPorts() bool { return r.Applied != nil && r.Applied.FromDocker }

// ToDocker is the reason why a stack was applied that Docker runs again, and that is about to stop
// here.
const ToDocker = "it returns to Docker"

// GivesPorts reports whether new connections to the stack's published ports go to Docker. Its
// replicas run on for those that are open.
func (r StackRecord) GivesPorts() bool { return r.TakesPorts() && r.Applied.Reason == ToDocker }

// InDocker is the reason why a stack was applied that Docker alone runs, while no move of it is
// under way.
const InDocker = "Docker runs it"

// RunsInDocker reports whether the stack is kept stopped until it moves here.
func (r StackRecord) RunsInDocker() bool { return r.TakesPorts() && r.Applied.Reason == InDocker }

// EndHold is what to type about a stack that was applied by hand. While Docker may run it, too,
// `gitswarm resume` would start it beside that.
func (r StackRecord) EndHold() string {
	if r.RunsInDocker() {
		return "gitswarm import move " + string(r.Name)
	}
	if r.TakesPorts() {
		return "gitswarm import move " + string(r.Name) + " --back"
	}
	return "gitswarm resume " + string(r.Name)
}

// String is for people: "applied by ana: git is down".
func (a Applied) String() string { return "applied by " + a.By + ": " + a.Reason }
