package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Build is an image build, as seen from one stack.
type Build struct {
	ID       string                  `json:"id"`
	Services []string                `json:"services" doc:"names of the stack's services that use the image"`
	Revision string                  `json:"revision" doc:"commit that was built; later commits with the same inputs reuse the image"`
	State    swarm.BuildState        `json:"state" enum:"queued,running,copying,succeeded,failed,canceled"`
	Node     string                  `json:"node,omitempty" doc:"hostname"`
	Step     string                  `json:"step,omitempty" doc:"step that is running or has failed"`
	File     string                  `json:"file,omitempty" doc:"path of the Dockerfile; absent if it is inline"`
	Line     int                     `json:"line,omitempty" doc:"line of the failed step"`
	Error    string                  `json:"error,omitempty" doc:"why the build failed, or what it is waiting for"`
	Started  *time.Time              `json:"started,omitempty"`
	Finished *time.Time              `json:"finished,omitempty"`
	Image    string                  `json:"image,omitempty" doc:"digest of the result"`
	Bases    map[string]swarm.Digest `json:"bases,omitempty" doc:"pinned base images, by reference"`
}

// FailedStep returns where a build failed, such as "web/Dockerfile:4: [2/3] RUN make", or "". Unlike
// Error, it never contains the step's output.
func (b Build) FailedStep() string {
	if b.Line == 0 {
		return b.Step
	}
	return joinDetails(fmt.Sprintf("%s:%d", cmp.Or(b.File, "dockerfile_inline"), b.Line), b.Step)
}

func joinDetails(parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), ": ")
}

// summary describes a build that holds back a revision.
func (b Build) summary() string {
	services := FirstFew(b.Services)
	switch b.State {
	case swarm.BuildFailed:
		return joinDetails("failed to build "+services, b.FailedStep(), b.Error)
	case swarm.BuildRunning:
		return joinDetails("building "+services+" on "+b.Node, b.Step)
	case swarm.BuildCopying:
		return joinDetails("copying the image of "+services+" to a second node", b.Error)
	}
	return joinDetails("waiting to build "+services, b.Error)
}

// BuildOf returns what the users of a stack see of a build.
func (s Snapshot) BuildOf(stack swarm.StackName, record swarm.Build) Build {
	b := Build{
		ID: record.ID, Services: []string{}, Revision: string(record.Revision), State: record.State,
		Step: record.Step, File: record.File, Error: record.Error, Image: string(record.Image.Manifest), Bases: record.Bases,
	}
	for _, id := range record.Services {
		if id.Stack() == stack {
			b.Services = append(b.Services, id.Name())
		}
	}
	// The record of a retried build still has the details of the previous attempt.
	if record.State != swarm.BuildQueued {
		b.Node, b.Started = s.listedHostname(record.Node), optionalTime(record.Started)
	}
	if record.State.Ended() {
		b.Line, b.Finished = record.Line, optionalTime(record.Finished)
	}
	return b
}

// BuildsOf returns the builds of a stack's newest revision.
func (s Snapshot) BuildsOf(r swarm.StackRecord) (builds []Build) {
	if !r.AwaitsBuild() {
		if r.Head.Content == "" || r.Head.Unbuilt {
			return s.BuildsAt(r.Name, r.Accepted)
		}
		return s.BuildsAt(r.Name, r.Head)
	}
	for _, id := range r.Problem.Builds {
		if record, found := s.build(id); found {
			builds = append(builds, s.BuildOf(r.Name, record))
		}
	}
	return builds
}

// BuildsAt returns the builds that produced the images of a revision.
func (s Snapshot) BuildsAt(stack swarm.StackName, revision swarm.Rendered) (builds []Build) {
	content, _ := s.ContentOf(revision)
	if content == nil {
		return nil
	}
	for _, service := range content.Services {
		if i := slices.IndexFunc(builds, func(b Build) bool { return b.ID == service.BuildID }); i >= 0 {
			builds[i].Services = append(builds[i].Services, service.Name)
		} else if record, found := s.build(service.BuildID); found {
			record.Services = []swarm.ServiceID{swarm.NewServiceID(stack, service.Name)}
			builds = append(builds, s.BuildOf(stack, record))
		}
	}
	return builds
}

// builtFor returns the services whose images were built for a rollout. A rollback has the revision of
// an earlier rollout, but its images are older than the rollout that it follows.
func (s Snapshot) builtFor(r swarm.StackRecord, rollout swarm.Ended) (services []string) {
	previous := slices.IndexFunc(r.History, func(e swarm.Ended) bool { return e.ID < rollout.ID })
	for _, b := range s.BuildsAt(r.Name, rollout.To) {
		fresh := previous < 0 || b.Finished != nil && b.Finished.After(r.History[previous].Began)
		if fresh && b.Revision == string(rollout.To.Revision) {
			services = append(services, b.Services...)
		}
	}
	return services
}

func (s Snapshot) build(id string) (swarm.Build, bool) {
	if id == "" || s.Build == nil {
		return swarm.Build{}, false
	}
	return s.Build(id)
}

// BlockingBuild returns the build that best explains why a stack's newest revision is held back.
func (s Snapshot) BlockingBuild(r swarm.StackRecord) (Build, bool) {
	if !r.AwaitsBuild() {
		return Build{}, false
	}
	builds := s.BuildsOf(r)
	for _, state := range []swarm.BuildState{swarm.BuildFailed, swarm.BuildRunning, swarm.BuildCopying, swarm.BuildQueued} {
		if i := slices.IndexFunc(builds, func(b Build) bool { return b.State == state }); i >= 0 {
			return builds[i], true
		}
	}
	return Build{}, false
}

// buildProblem returns the status line of a stack that awaits a build.
func (s Snapshot) buildProblem(r swarm.StackRecord) Problem {
	name := string(r.Name)
	problem := Problem{Code: codeBuildRunning, Since: r.Problem.Since, newestCommit: true, Subject: name, Text: r.Problem.Text, Action: action(viewBuild, "logs --build -f", name)}
	build, found := s.BlockingBuild(r)
	switch {
	case found:
		problem.Text = build.summary()
	case r.Problem.Kind == swarm.ProblemBuilding: // just before its builds are queued, or just after they end
		problem.Text = "is waiting for its images"
	}
	problem.Text = shortCommit(r.Head.Revision) + " " + problem.Text
	switch {
	case r.Problem.Kind == swarm.ProblemBuildFailed:
		target := name
		if len(build.Services) > 0 {
			target += "/" + build.Services[0]
		}
		problem.Code, problem.Action = codeBuildFailed, action(viewBuild, "logs --build", target)
	case build.Error != "" && (build.State == swarm.BuildQueued || build.State == swarm.BuildCopying):
		problem.Code, problem.Action = codeBuildBlocked, listNodes
		if record, ok := s.build(build.ID); ok {
			problem.Since = record.Queued
		}
	}
	return problem
}

// judgeBuild answers for a stack that awaits a build.
func (w wait) judgeBuild(r swarm.StackRecord) (Outcome, bool) {
	problem := w.buildProblem(r)
	text := fmt.Sprintf("%s: %s", r.Name, problem.Text)
	if r.Problem.Kind == swarm.ProblemBuildFailed {
		return Outcome{CodeFailed, string(BuildFailed), text + " → " + problem.Action.command}, true
	}
	return Outcome{Text: text}, false
}

// awaitsRequestedBuild reports whether a stack awaits a build that a command started, such as apply
// or redeploy --pull. Commands such as scale must not wait for the build of a newer commit.
func awaitsRequestedBuild(r swarm.StackRecord) bool {
	return r.AwaitsBuild() &&
		(r.Head.Revision == r.Accepted.Revision || r.Accepted.Content == "" || r.Applied != nil || r.Preview != nil)
}
