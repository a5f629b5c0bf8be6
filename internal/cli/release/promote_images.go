package release

import (
	"fmt"
	"slices"
	"strings"

	"github.com/distribution/reference"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/imageedit"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// checkHealthy fails unless the stack has finished its rollout and is healthy. A stack that was
// rolled back fails too: its images work, but they are not the ones that the user just released.
func (d deployment) checkHealthy() error {
	var state, flag string
	switch {
	case d.Sync == status.Building || d.Sync == status.Rolling:
		state, flag = "still being deployed", " --wait"
	case d.Runtime != status.RuntimeHealthy:
		state = string(d.Runtime)
	case d.Sync != status.Synced && d.Sync != status.Suspended, d.Rollout != nil && d.Rollout.Phase != string(swarm.PhaseHealthy):
		state = "not running its latest revision (" + string(d.Sync) + ")"
	default:
		return nil
	}
	return fmt.Errorf("nothing was promoted: %s in %s is %s; run `gitswarm status %s%s`", d.Name, d.env.Name, state, d.Name, flag)
}

// targets returns the images to commit, and the reasons why services are left out. It fails if a
// service that was asked for is left out, or if no image changes although one is out of date.
func (p *promotion) targets() (targets []imageedit.Target, skipped []string, err error) {
	names := slices.Compact(slices.Sorted(slices.Values(p.services)))
	if len(names) == 0 {
		for _, service := range p.from.Services {
			names = append(names, swarm.ServiceID(service.ID).Name())
		}
	}
	needsBuild := false
	for _, name := range names {
		from, _ := p.from.service(name)
		to, _ := p.to.service(name)
		if from.Manifest != "" && from.Manifest == to.Manifest && (p.to.Sync == status.Synced || isBuilt(to)) {
			continue
		}
		if reason := p.obstacle(from, to); reason != "" {
			skipped, needsBuild = append(skipped, name+": "+reason), needsBuild || isBuilt(to)
			continue
		}
		image := from.Image
		if !p.noDigest && !strings.Contains(image, "@") {
			image += "@" + from.Manifest
		}
		targets = append(targets, imageedit.Target{Stack: swarm.StackName(p.to.Name), Service: name, Image: image})
	}
	if len(skipped) > 0 && (len(p.services) > 0 || len(skipped) == len(names) || needsBuild && len(targets) == 0) {
		return nil, nil, fmt.Errorf("nothing was promoted:\n  %s", strings.Join(skipped, "\n  "))
	}
	return targets, skipped, nil
}

// obstacle returns why a service's image cannot be promoted, or "".
func (p *promotion) obstacle(from, to status.Service) string {
	runs := func(s status.Service) bool {
		return s.Manifest == from.Manifest && (s.Replicas.Of > 0 || s.Starts != nil)
	}
	switch {
	case from.ID == "":
		return "there is no such service in " + p.from.env.Name
	case to.ID == "":
		return "there is no such service in " + p.to.env.Name
	case (isBuilt(from) || isBuilt(to)) && branchOf(p.from.source) == branchOf(p.to.source):
		return "the cluster builds it, and both environments deploy " + branchOf(p.to.source) + "; to stage builds, give each environment a branch"
	case isBuilt(from) || isBuilt(to):
		return fmt.Sprintf("the cluster builds it; merge %s into %s instead", cli.ShortRevision(p.from.Running), branchOf(p.to.source))
	case repositoryOf(from.Image) == "" || repositoryOf(to.Image) == "":
		return "its image comes from a secret variable; set the image in git"
	case len(p.services) > 0: // naming a service overrides the remaining precautions
	case !slices.ContainsFunc(p.from.Services, runs):
		return fmt.Sprintf("it has no replicas in %s; to promote it anyway, pass %s", p.from.env.Name, to.ID)
	case repositoryOf(from.Image) != repositoryOf(to.Image):
		return fmt.Sprintf("%s is not a version of %s; to promote it anyway, pass %s", from.Image, to.Image, to.ID)
	}
	return ""
}

func isBuilt(service status.Service) bool {
	id := swarm.ServiceID(service.ID)
	return service.Image == swarm.BuiltImageName(id.Stack(), id.Name())
}

// repositoryOf returns what all versions of an image have in common, or "" for an invalid reference.
func repositoryOf(image string) string {
	named, err := reference.ParseNormalizedNamed(image)
	switch {
	case err != nil:
		return ""
	case swarm.IsClusterImage(image): // pushed images are named after their stack
		return swarm.ClusterRegistry
	}
	return named.Name()
}
