package status

import (
	"fmt"

	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/swarm"
)

var (
	codeImageFilesHidden = define(Definition{
		Code: "image-files-hidden", Kind: "WARN", Severity: Warning,
		Meaning: "A volume was filled from an earlier image and has been written to since, so it hides files that the image has changed.",
		Remedy:  "Copy the files into the volume when the container starts, or keep the written files in a volume of their own.",
	})
	codeGitConflict = define(Definition{
		Code: "git-file-conflict", Kind: "WARN", Severity: Info,
		Meaning: "A commit has changed a mounted file that a container had written to.",
		Remedy:  "Remove the file from git if it is data, or mount it with `:ro` if it is configuration.",
	})
)

// hiddenFileProblems reports, once per volume, a version of a file that a healthy container does not see.
func (s Snapshot) hiddenFileProblems() (found []Problem) {
	reported := make(map[swarm.VolumeID]bool)
	for _, record := range s.examined() {
		tasks := s.Tasks[record.Name]
		for i := range tasks {
			task := &tasks[i]
			if file := task.Status.Hidden; file.Volume != "" && task.Status.State == swarm.TaskHealthy && !reported[file.Volume] {
				found, reported[file.Volume] = append(found, s.hiddenFileProblem(task.Service, file)), true
			}
		}
	}
	return found
}

func (s Snapshot) hiddenFileProblem(service swarm.ServiceID, file swarm.HiddenFile) Problem {
	volume := ownership.Names(s.VolumeNames).Of(file.Volume).Shown()
	p := Problem{Code: codeGitConflict, Subject: string(service), Service: service}
	var options []string
	switch file.Which {
	case swarm.HiddenGit:
		p.Text = fmt.Sprintf("volume %s keeps the %q that a container wrote, although git has a new version", volume, file.Name)
		options = []string{"If the file is data, nothing is lost; stop committing changes to it", "To use git's version, copy it into the container with `gitswarm cp`"}
	case swarm.HiddenWritten:
		p.Text = fmt.Sprintf("git's new version of %q has replaced the one that a container wrote into volume %s", file.Name, volume)
		options = []string{"To get the written version back, revert the commit's change to the file"}
	default:
		p.Code = codeImageFilesHidden
		p.Text = fmt.Sprintf("volume %s hides the image's new files, such as %q, because it has been written to; copy them into it when the container starts", volume, file.Name)
		options = []string{
			"Keep the files at another path of the image, and copy them into the volume in the entrypoint",
			"If the written files are not needed, give the volume a new name; it then starts with the image's files",
		}
	}
	p.Advice = &Advice{}
	for _, text := range options {
		p.Advice.Options = append(p.Advice.Options, Option{Kind: "place", Text: text})
	}
	return p
}
