package builds

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// problemOf describes the builds that an unbuilt stack waits for, and reports whether all are done.
func problemOf(state State, stack *swarm.Stack) (problem swarm.Problem, built bool) {
	var pending []string
	var failure, obstacle string
	for _, request := range stack.Builds {
		problem.Builds = append(problem.Builds, request.ID)
		service := request.Services[0].Name()
		switch build, _ := state.Build(request.ID); {
		case build.State == swarm.BuildFailed:
			failure = cmp.Or(failure, fmt.Sprintf("the build of %s failed: %s", service, failureText(build)))
		case !Usable(state, build):
			pending = append(pending, service)
			if build.State == swarm.BuildQueued && build.Error != "" {
				obstacle = cmp.Or(obstacle, fmt.Sprintf("the build of %s is waiting: %s", service, build.Error))
			}
		}
	}
	switch problem.Kind = swarm.ProblemBuilding; {
	case failure != "":
		problem.Kind, problem.Text = swarm.ProblemBuildFailed, fmt.Sprintf("%s; push a fix, or run `gitswarm retry %s`", failure, stack.Name)
	case len(pending) > 0:
		problem.Text = cmp.Or(obstacle, "building "+strings.Join(pending, ", "))
	default:
		problem.Text, built = "its images are built", true
	}
	return problem, built
}

// failureText returns a text such as "shop/Dockerfile:3: [2/4] RUN make: exit code 2".
func failureText(build swarm.Build) string {
	text := build.Error
	if build.Step != "" {
		text = build.Step + ": " + text
	}
	if build.Line > 0 {
		text = fmt.Sprintf("%s:%d: %s", cmp.Or(build.File, "dockerfile_inline"), build.Line, text)
	}
	return text
}

// Reason explains in a plan why a service needs another build than its previous one.
func Reason(state State, previous, request swarm.Build) string {
	switch recorded, _ := state.Build(request.ID); {
	case recorded.State == swarm.BuildFailed:
		return "the same inputs failed before; change them, or run `gitswarm retry`"
	case previous.ID == "":
		return "first build, for " + strings.Join(request.Platforms, " and ")
	case previous.ID == request.ID:
		return "no node has its image any more"
	case previous.Definition != request.Definition:
		return "its Dockerfile or build options changed"
	case !maps.Equal(previous.Needs, request.Needs):
		return "a service that it is built from changed"
	case !slices.Equal(previous.Platforms, request.Platforms):
		return "its platforms changed to " + strings.Join(request.Platforms, " and ")
	}
	return "files in its build context changed"
}
