package compose

import (
	"cmp"
	"errors"
	"io/fs"
	"path"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/gitswarm/gitswarm/gitsync/compose/files"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/swarm"
)

// repository mounts a file or a directory of the repository.
func (c *conversion) repository(task *swarm.TaskSpec, service string, from types.ServiceVolumeConfig) error {
	at, rule := c.mountPlace(service, from.Target)
	if problem := escapes(c.project.Dir, from.Source); problem != "" {
		if strings.HasPrefix(from.Source, "~") {
			problem += ", or an absolute path such as /srv/data for a directory on each node"
		}
		c.refuse(at, rule, service, "%s", problem)
		return nil
	}
	name := cmp.Or(inside(c.project.Dir, from.Source), ".")
	file, err := c.repositoryFile(name)
	refused, isRefusal := errors.AsType[*files.Refusal](err)
	switch {
	case isRefusal && refused.Absent && from.ReadOnly && dockerCreates(from):
		c.warn(at, rule, service, "%s is not in the repository, so an empty directory is mounted; if the service needs it, %s",
			name, missingMountAdvice(name, from.Target))
		task.Mounts = append(task.Mounts, swarm.Mount{Kind: swarm.MountTmpfs, Target: path.Clean(from.Target), ReadOnly: true})
		return nil
	case isRefusal && refused.Absent:
		c.refuse(at, rule, service, "%v; %s, or use a named volume for persistent data", refused, missingMountAdvice(name, from.Target))
		return nil
	case isRefusal:
		c.refuse(at, rule, service, "%v", refused)
		return nil
	case err != nil:
		return fatal{err}
	case c.repoBytes > maxRepoBytes:
		c.refuse(at, rule, service, "the stack mounts more than %s of single files from the repository; mount their directory instead", bytesize.Exact(maxRepoBytes))
	}

	file.Target, file.Writable = path.Clean(from.Target), !from.ReadOnly
	task.Files = append(task.Files, file)
	if file.Writable && file.Kind == swarm.FileRepo {
		c.result.Locked = append(c.result.Locked, name)
	}
	return nil
}

// repositoryFile describes what is at a path of the tree, without reading it.
func (c *conversion) repositoryFile(name string) (swarm.File, error) {
	resolved, isDir, err := c.from.Resolve(name)
	if err != nil || isDir {
		return swarm.File{Kind: swarm.FileDirectory, Name: name, Content: swarm.Digest(directoryKey + resolved)}, err
	}
	found, _, err := c.from.Files(name, 1)
	if err != nil {
		return swarm.File{}, err
	}
	file := swarm.File{Kind: swarm.FileRepo, Name: name, Content: swarm.Digest("repo:" + name), Mode: repoFileMode(found[0])}
	if _, counted := c.result.Paths[string(file.Content)]; !counted {
		c.repoBytes += found[0].Size
	}
	c.result.Paths[string(file.Content)] = name
	return file, nil
}

func repoFileMode(file files.File) fs.FileMode {
	if file.Executable {
		return 0o555
	}
	return 0
}
