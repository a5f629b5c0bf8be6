package swarm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// PreStart marks an entry of Stack.Services as a pre_start step of another service. A step is a
// service without replicas, so that policy, secrets and image pinning treat it like any container.
// Its tasks are runs of the service that it belongs to.
type PreStart struct {
	Service       string `cbor:"1,keyasint,omitempty"`
	Index         int    `cbor:"2,keyasint,omitempty"` // position in the service's pre_start list, from 0
	PerReplica    bool   `cbor:"3,keyasint,omitempty"`
	InheritsImage bool   `cbor:"4,keyasint,omitempty"` // it runs in the service's image, pulled or built
}

// Name returns the step's name, which is its path in the Compose file: "web.pre_start[0]". No
// service can have such a name.
func (p PreStart) Name() string { return fmt.Sprintf("%s.pre_start[%d]", p.Service, p.Index) }

// DeclaredService returns the service that a pre_start step's name belongs to. Any other name is
// returned unchanged.
func DeclaredService(name string) string {
	service, _, _ := strings.Cut(name, ".pre_start[")
	return service
}

// InheritsImage reports whether s is a pre_start step that runs in its service's image.
func (s *Service) InheritsImage() bool { return s.PreStart != nil && s.PreStart.InheritsImage }

// PreStartSteps returns the pre_start steps of a service in the order in which they run.
func (s *Stack) PreStartSteps(service string) (steps []*Service) {
	if s == nil {
		return nil
	}
	for i := range s.Services {
		if step := &s.Services[i]; step.PreStart != nil && step.PreStart.Service == service {
			steps = append(steps, step)
		}
	}
	slices.SortFunc(steps, func(a, b *Service) int { return cmp.Compare(a.PreStart.Index, b.PreStart.Index) })
	return steps
}

// WithoutPreStart returns the stack with only the services that its Compose file declares. The
// result may be s itself.
func (s *Stack) WithoutPreStart() *Stack {
	isStep := func(service Service) bool { return service.PreStart != nil }
	if s == nil || !slices.ContainsFunc(s.Services, isStep) {
		return s
	}
	declared := *s
	declared.Services = slices.DeleteFunc(slices.Clone(s.Services), isStep)
	return &declared
}

// IsPreStart reports whether the task runs a pre_start step.
func (t Task) IsPreStart() bool { return t.Run != nil && t.Run.Step != "" }

// PreStartInfix precedes the random last part of the ID of a pre_start task. A replica's ID has
// its number there.
const PreStartInfix = ".pre-start."

// IsPreStart reports whether the ID is that of a pre_start task, for callers that have no Task.
func (id TaskID) IsPreStart() bool {
	return strings.HasSuffix(string(id[:strings.LastIndexByte(string(id), '.')+1]), PreStartInfix)
}

// CompletedStep records that a pre_start step which runs once per service has succeeded.
type CompletedStep struct {
	Step string `cbor:"1,keyasint,omitempty"`
	For  Digest `cbor:"2,keyasint,omitempty"` // Spec of the step's service, which includes the step's own

	Restore uint64 `cbor:"3,keyasint,omitempty" json:",omitempty"` // RestoreMark.Index of the data that it ran on
}

// MaxPreStartOutput is how many bytes of a pre_start step's output the cluster state keeps.
const MaxPreStartOutput = 2 << 10

// PreStartResult is the outcome of a pre_start step.
type PreStartResult struct {
	Step    string    `cbor:"1,keyasint,omitempty"`
	Task    TaskID    `cbor:"2,keyasint,omitempty"`
	Node    NodeID    `cbor:"3,keyasint,omitempty"`
	Ended   time.Time `cbor:"4,keyasint,omitzero"`
	Failed  bool      `cbor:"5,keyasint,omitempty"`
	Message string    `cbor:"6,keyasint,omitempty"` // "exited 1 after 2s"
	Output  string    `cbor:"7,keyasint,omitempty"` // the end of stdout and stderr
}
