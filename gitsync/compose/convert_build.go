package compose

import (
	"cmp"
	"errors"
	"maps"
	"net/netip"
	"path"
	"reflect"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/distribution/reference"

	"github.com/gitswarm/gitswarm/gitsync/compose/files"
	"github.com/gitswarm/gitswarm/gitsync/compose/keys"
	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/swarm"
)

// isBuilt reports whether the cluster builds a service's image from its own build section.
func isBuilt(service types.ServiceConfig) bool {
	return service.Build != nil && (service.Image == "" || service.PullPolicy == types.PullPolicyBuild)
}

// builds sets Service.Build for the services that are built, and for those that name their images.
func (c *conversion) builds(stack *swarm.Stack) (err error) {
	if c.project.SkipBuilds {
		return nil
	}
	builders := map[string][]*swarm.Service{} // by normalized image name
	for i := range stack.Services {
		service := &stack.Services[i]
		if from := c.model.Services[service.Name]; isBuilt(from) {
			if service.Build, err = c.build(from); err != nil {
				return err
			}
			service.Task.Image = cmp.Or(from.Image, strings.ToLower(c.project.Name+"-"+from.Name)) // as in Docker Compose
			name := normalizedImage(service.Task.Image)
			builders[name] = append(builders[name], service)
		}
	}
	for i := range stack.Services {
		if service := &stack.Services[i]; service.Build != nil {
			c.linkSiblingImages(service, builders)
		}
	}
	for i := range stack.Services {
		if service := &stack.Services[i]; service.Build == nil && !service.InheritsImage() {
			c.shareBuild(service, builders[normalizedImage(service.Task.Image)])
			c.ignoreBuild(service)
		}
	}
	return nil
}

func normalizedImage(image string) string {
	if named, err := reference.ParseDockerRef(image); err == nil {
		return named.String()
	}
	return image
}

// shareBuild gives a service the build of the services that build its image.
func (c *conversion) shareBuild(service *swarm.Service, builders []*swarm.Service) {
	for _, builder := range builders {
		if service.Build = builder.Build; !reflect.DeepEqual(builder.Build, builders[0].Build) {
			c.refuseKey(service.Name, "image", "services %s and %s build different images with this name; rename one",
				builders[0].Name, builder.Name)
			return
		}
	}
}

func inBuildSection(f finding) bool {
	return strings.HasPrefix(f.Rule, "services."+f.Service+".build.")
}

// ignoreBuild replaces the findings about an unused build section with one warning. Such a section
// is meant for other tools, so nothing in it may refuse the stack.
func (c *conversion) ignoreBuild(service *swarm.Service) {
	from := c.model.Services[service.Name]
	switch {
	case from.Build == nil && service.Build == nil && from.PullPolicy == types.PullPolicyBuild:
		c.warnKey(from.Name, "pull_policy", "has no effect without build:, so the image is pulled")
		return
	case from.Build == nil:
		return
	case service.Build != nil:
		c.warnKey(from.Name, "build", "is not used, because another service builds this image")
	default:
		c.warnKey(from.Name, "build", "is not used, because image: is pulled; to build it in the cluster, set pull_policy: build")
	}
	maps.DeleteFunc(c.refused[from.Name], func(key string, _ keys.Row) bool { return strings.HasPrefix(key, "build.") })
	c.classes.findings = slices.DeleteFunc(c.classes.findings, func(f finding) bool {
		return f.Service == from.Name && (inBuildSection(f) || f.Rule == "services."+from.Name+".build")
	})
}

// dropExtendedBuildFindings ignores unknown build keys in files that are only extended. If a service
// inherits such a key, compose-go refuses it.
func (l *loading) dropExtendedBuildFindings() {
	l.classes.findings = slices.DeleteFunc(l.classes.findings, func(f finding) bool {
		return f.library && f.unknown && inBuildSection(f)
	})
}

func (c *conversion) build(service types.ServiceConfig) (spec *swarm.BuildSpec, err error) {
	from, args := service.Build, map[string]string{}
	for name, value := range from.Args {
		if value != nil { // otherwise the Dockerfile's default applies
			args[name] = *value
		}
	}
	spec = &swarm.BuildSpec{
		Inline: from.DockerfileInline, Args: labels(args), Target: from.Target, Labels: labels(from.Labels),
		Platforms: c.buildPlatforms(service), NoCache: from.NoCache, NoNetwork: strings.EqualFold(from.Network, "none"),
		ExtraHosts: c.buildHosts(service), ShmSize: c.byteSize(service.Name, "build.shm_size", int64(from.ShmSize)),
	}
	if spec.Context, err = c.buildContext(service.Name, "build.context", cmp.Or(from.Context, ".")); err != nil {
		return nil, err
	}
	if spec.Context != "" && spec.Inline == "" {
		if spec.Dockerfile, err = c.dockerfile(service.Name, spec.Context, cmp.Or(from.Dockerfile, "Dockerfile")); err != nil {
			return nil, err
		}
	}
	if spec.Contexts, err = c.namedContexts(service); err != nil {
		return nil, err
	}
	spec.Secrets, err = c.buildSecrets(service)
	return spec, err
}

var buildPlatform = lazyregexp.New(`^linux/[a-z0-9_-]+(/[a-z0-9.]+)?$`)

func (c *conversion) buildPlatforms(service types.ServiceConfig) []string {
	var list []string
	for _, platform := range service.Build.Platforms {
		list = append(list, normalizedPlatform(platform))
	}
	if own := normalizedPlatform(service.Platform); buildPlatform.MatchString(own) {
		list = []string{own} // the service runs nowhere else
	}
	slices.Sort(list)
	return c.validTokens(service.Name, "build.platforms", slices.Compact(list),
		"is not a Linux platform; use a value such as linux/amd64", buildPlatform.MatchString)
}

// normalizedPlatform returns a platform in the form of swarm.BuildSpec.Platforms, if it names an architecture.
func normalizedPlatform(text string) string {
	p := swarm.ParsePlatform(text)
	if p.Arch == "" {
		return text
	}
	return strings.TrimSuffix(p.Name()+"/"+strings.ToLower(p.Variant), "/")
}

func (c *conversion) buildHosts(service types.ServiceConfig) []string {
	list := service.Build.ExtraHosts.AsList("=")
	slices.Sort(list)
	return c.validTokens(service.Name, "build.extra_hosts", list, "must be NAME=IP_ADDRESS; a build cannot reach its node",
		func(entry string) bool {
			name, address, _ := strings.Cut(entry, "=")
			_, err := netip.ParseAddr(address)
			return err == nil && !strings.ContainsAny(name, ", \t\r\n")
		})
}

// buildContext returns the real path of a context directory, or "" if it is refused.
func (c *conversion) buildContext(service, key, name string) (string, error) {
	if problem := escapes(c.project.Dir, name); problem != "" {
		c.refuseKey(service, key, "%s", problem)
		return "", nil
	}
	real, isFolder, err := c.from.Resolve(inside(c.project.Dir, name))
	if err != nil {
		return "", c.refuseBuildPath(service, key, err, "commit the directory, or correct the path")
	}
	if !isFolder {
		c.refuseKey(service, key, "%s is not a directory; set context: to a directory and dockerfile: to the file", real)
		return "", nil
	}
	return real, nil
}

// dockerfile returns the path of a Dockerfile, whose name is relative to the context. A Dockerfile
// that is a symlink keeps its own name, because that selects the ignore file.
func (c *conversion) dockerfile(service, context, name string) (string, error) {
	const key = "build.dockerfile"
	if problem := escapes(context, name); problem != "" {
		c.refuseKey(service, key, "%s", problem)
		return "", nil
	}
	name = inside(context, name)
	real, _, err := c.from.Resolve(name)
	if absent(err) && path.Base(name) == "Dockerfile" { // Docker also accepts the name in lower case
		if lower, _, lowerErr := c.from.Resolve(path.Join(path.Dir(name), "dockerfile")); !absent(lowerErr) {
			name, real, err = path.Join(path.Dir(name), "dockerfile"), lower, lowerErr
		}
	}
	if err == nil {
		_, err = c.from.Read(real, maxFileBytes)
	}
	if err == nil && real != name {
		var dir string
		dir, _, err = c.from.Resolve(path.Dir(name))
		name = path.Join(dir, path.Base(name))
	}
	if err != nil {
		return "", c.refuseBuildPath(service, key, err, "commit it, or set dockerfile: to its path relative to "+folderName(context))
	}
	if wasEncrypted(c.from, real) {
		c.refuseKey(service, key, "%s is encrypted; commit it in plaintext, and pass secrets with build.secrets", real)
	}
	// Looking the file up makes it an input of the stack, even if it is outside the context.
	if _, _, err := c.from.Resolve(name + ".dockerignore"); err != nil && !absent(err) {
		return "", c.refuseBuildPath(service, key, err, "")
	}
	return name, nil
}

// refuseBuildPath reports a path that cannot be used, with the remedy if the path does not exist.
// It returns an error only if the tree could not be read.
func (c *conversion) refuseBuildPath(service, key string, err error, remedy string) error {
	refused, ok := errors.AsType[*files.Refusal](err)
	switch {
	case !ok:
		return fatal{err}
	case refused.Absent:
		c.refuseKey(service, key, "%v; %s", refused, remedy)
	default:
		c.refuseKey(service, key, "%v", refused)
	}
	return nil
}

func (c *conversion) namedContexts(service types.ServiceConfig) (list []swarm.NamedContext, err error) {
	const key = "build.additional_contexts"
	for _, name := range slices.Sorted(maps.Keys(service.Build.AdditionalContexts)) {
		context, value := swarm.NamedContext{Name: name}, service.Build.AdditionalContexts[name]
		switch image, isImage := strings.CutPrefix(value, "docker-image://"); {
		case isImage:
			context.Image = image
			if _, err := reference.ParseNormalizedNamed(image); err != nil {
				c.refuseKey(service.Name, key, "%s", impossibleImage(image, err))
			}
		case strings.HasPrefix(value, types.ServicePrefix):
			context.Service = strings.TrimPrefix(value, types.ServicePrefix) // compose-go has checked that it exists
			if _, disabled := c.model.DisabledServices[context.Service]; disabled {
				c.refuseKey(service.Name, key, "service %s is disabled by its profiles; to build it without running it, replace them with scale: 0", context.Service)
			} else if !isBuilt(c.model.Services[context.Service]) {
				c.refuseKey(service.Name, key, "service %s pulls its image; set pull_policy: build on it, or use docker-image://", context.Service)
			} else if c.buildNeeds(context.Service, service.Name, map[string]bool{}) {
				c.refuseKey(service.Name, key, "%s needs the image of %s, which is a cycle; remove one of the contexts", value, service.Name)
			}
		default:
			if context.Path, err = c.buildContext(service.Name, key, value); err != nil {
				return nil, err
			}
		}
		list = append(list, context)
	}
	return list, nil
}

// buildNeeds reports whether service is target, or is built from target's image, directly or not.
func (c *conversion) buildNeeds(service, target string, visited map[string]bool) bool {
	from := c.model.Services[service]
	if service == target || visited[service] || !isBuilt(from) {
		return service == target
	}
	visited[service] = true
	for _, value := range from.Build.AdditionalContexts {
		if next, ok := strings.CutPrefix(value, types.ServicePrefix); ok && c.buildNeeds(next, target, visited) {
			return true
		}
	}
	return false
}

func (c *conversion) buildSecrets(service types.ServiceConfig) ([]swarm.File, error) {
	var holder swarm.TaskSpec
	for _, ref := range service.Build.Secrets {
		file := c.reference(service.Name, "build.secrets", swarm.FileSecret, types.FileReferenceConfig{Source: ref.Source})
		file.Target = cmp.Or(ref.Target, ref.Source)
		secret := types.FileObjectConfig(c.model.Secrets[ref.Source])
		if secret.TemplateDriver != "" {
			c.refuseKey(service.Name, "build.secrets", "%s is a template, which only containers can use; remove template_driver", ref.Source)
		}
		if slices.ContainsFunc(holder.Files, func(f swarm.File) bool { return f.Target == file.Target && f.Content != file.Content }) {
			c.refuseKey(service.Name, "build.secrets", "two secrets have the ID %s; change the target of one", file.Target)
		}
		if err := c.content(&holder, file, "secrets", secret, secret.Environment != "", secret.Content, maxSecret); err != nil {
			return nil, err
		}
	}
	slices.SortFunc(holder.Files, func(a, b swarm.File) int { return cmp.Compare(a.Target, b.Target) })
	return slices.Compact(holder.Files), nil
}
