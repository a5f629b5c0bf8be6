package status

import (
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/internal/util/shellwords"
	"github.com/gitswarm/gitswarm/swarm"
)

var codeHostDirectoryMissing = define(Definition{
	Code: "host-directory-missing", Kind: "FAIL", Severity: Critical, Delay: immediately,
	Meaning: "A host directory that had files is missing or empty, so its service does not start.",
	Remedy:  "Mount its disk or put the files back. `gitswarm volume abandon PATH` lets the service start empty.",
})

// missingDirectoryProblems reports the services of a stack that a node holds back for a host directory.
func (s Snapshot) missingDirectoryProblems(r swarm.StackRecord) (found []Problem) {
	for _, task := range s.Tasks[r.Name] {
		if !s.awaitsDirectory(task) || slices.ContainsFunc(found, func(p Problem) bool { return p.Service == task.Service }) {
			continue
		}
		node := s.Hostname(task.Node)
		problem := Problem{Code: codeHostDirectoryMissing, Subject: string(r.Name), Service: task.Service}
		problem.Text = fmt.Sprintf("%s on %s %s", s.nameOf(task), node, task.Status.Message)
		options := []Option{{Kind: "wait", Text: "Mount its disk on " + node + ", or copy the files there" + thenRename}}
		if dir := s.missingDirectory(r, task); dir != "" {
			problem.Text = fmt.Sprintf("%s cannot start: host directory %s on %s had files, and is now missing or empty", s.nameOf(task), dir, node)
			options = append(options, s.directoryRestores(r.Name, task.Node, dir)...)
			command := fmt.Sprintf("gitswarm volume abandon %s --node %s", shellwords.Quote(dir), s.nodeArgument(task.Node))
			options = append(options, newOption("release", "If the data is gone for good, start with an EMPTY directory", commandOnly(command)))
		}
		problem.Advice = &Advice{options}
		found = append(found, problem)
	}
	return found
}

func (s Snapshot) awaitsDirectory(task swarm.Task) bool {
	wanted := task.Status.State.Live() && task.Desired <= swarm.DesiredRun
	return task.Status.MissingDirectory != "" && wanted && !s.unobserved(task)
}

// missingDirectory returns the path that a task waits for, or "" if its revision is unknown.
func (s Snapshot) missingDirectory(r swarm.StackRecord, task swarm.Task) (dir string) {
	for _, revision := range []swarm.Rendered{r.Healthy, r.Accepted} {
		content, _ := s.ContentOf(revision)
		service, _ := content.Service(task.Service.Name())
		for _, mount := range hostdir.Mounts(&service) {
			if mount.Target == task.Status.MissingDirectory && (dir == "" || service.Spec == task.Spec) {
				dir = hostdir.Path(mount)
			}
		}
	}
	return dir
}

// sharesHostDirectory reports whether a replica is kept on one node with the others, because they write the same directory.
func sharesHostDirectory(service *swarm.Service, slot int) bool {
	return !hostdir.Separate(service, slot) && slices.ContainsFunc(hostdir.Data(service), func(m swarm.Mount) bool { return !hostdir.Templated(m.Source) })
}
