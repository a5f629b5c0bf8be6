package translate

import (
	"cmp"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
)

// volumes translates a service's mounts.
func (t *translation) volumes(s *stack, name string, from []mount.Mount, to *service) {
	for _, m := range from {
		switch m.Type {
		case mount.TypeVolume, "":
			to.Volumes = append(to.Volumes, t.volume(s, name, m))
		case mount.TypeBind:
			to.Volumes = append(to.Volumes, bind(m))
			if !strings.HasPrefix(m.Source, "/var/run/") && !strings.HasPrefix(m.Source, "/run/") {
				t.note(s, "service %s mounts the host directory %s. If its files are edited by hand, put them next to the Compose file and mount them as ./%s",
					name, m.Source, path.Base(m.Source))
			}
		case mount.TypeTmpfs:
			to.Volumes = append(to.Volumes, tmpfs(m))
		default:
			s.file.addComment(name, "volumes", "Docker also mounts "+string(m.Type)+" "+m.Source+" at "+m.Target+", which gitswarm does not support.")
			t.note(s, "service %s: the %s mount of %s at %s was omitted because gitswarm does not support it", name, m.Type, m.Source, m.Target)
		}
	}
}

// fitsShortSyntax reports whether the paths can be written in the short volume syntax.
func fitsShortSyntax(paths ...string) bool {
	return !slices.ContainsFunc(paths, func(p string) bool { return strings.ContainsAny(p, ":\\") || strings.TrimSpace(p) != p || p == "" })
}

func shortSyntax(source, target string, readOnly bool) string {
	if readOnly {
		return source + ":" + target + ":ro"
	}
	return source + ":" + target
}

func bind(m mount.Mount) any {
	long := serviceMount{Type: "bind", Source: m.Source, Target: m.Target, ReadOnly: m.ReadOnly}
	if options := m.BindOptions; options != nil && options.Propagation != "" && options.Propagation != mount.PropagationRPrivate {
		long.Bind = map[string]any{"propagation": string(options.Propagation)}
	}
	if long.Bind == nil && fitsShortSyntax(m.Source, m.Target) {
		return shortSyntax(m.Source, m.Target, m.ReadOnly)
	}
	return long
}

func tmpfs(m mount.Mount) any {
	long := serviceMount{Type: "tmpfs", Target: m.Target, ReadOnly: m.ReadOnly}
	if options := m.TmpfsOptions; options != nil {
		long.Tmpfs = map[string]any{}
		if options.SizeBytes != 0 {
			long.Tmpfs["size"] = formatBytes(options.SizeBytes)
		}
		if options.Mode != 0 {
			long.Tmpfs["mode"] = octal(options.Mode & 0o7777) // Docker stores the sticky bit in its chmod position
		}
	}
	return long
}

// volume translates a volume mount and declares the volume.
func (t *translation) volume(s *stack, name string, m mount.Mount) any {
	long := serviceMount{Type: "volume", Source: m.Source, Target: m.Target, ReadOnly: m.ReadOnly}
	if m.Source != "" {
		long.Source = t.declareVolume(s, name, m)
	}
	if options := m.VolumeOptions; options != nil {
		if options.NoCopy {
			long.Volume = map[string]any{"nocopy": true}
		}
		if options.Subpath != "" {
			long.Volume = map[string]any{"subpath": options.Subpath}
			if options.NoCopy {
				long.Volume["nocopy"] = true
			}
		}
	}
	if long.Volume == nil && fitsShortSyntax(m.Target) {
		if m.Source == "" {
			return m.Target
		}
		return shortSyntax(long.Source, m.Target, m.ReadOnly)
	}
	return long
}

var template = regexp.MustCompile(`\{\{.*?\}\}`)

// declareVolume adds a volume to the Compose file and returns its key.
func (t *translation) declareVolume(s *stack, service string, m mount.Mount) string {
	key := s.localName(m.Source)
	if s.file.Volumes == nil {
		s.file.Volumes = map[string]*volume{}
	}
	if t.sharedVolumes[m.Source] && !(s.dockerName != "" && key != m.Source) { // owned by another stack, or by none
		s.file.Volumes[m.Source] = &volume{External: true}
		if owner, _, _ := strings.Cut(m.Source, "_"); !t.stacks[owner] {
			t.addCreateVolumeStep(m)
		}
		return m.Source
	}
	if strings.Contains(m.Source, "{{") { // a name template, which gives each task its own volume
		key = cmp.Or(strings.Trim(template.ReplaceAllString(key, ""), "-_."), "each")
		for s.file.Volumes[key] != nil && s.file.Volumes[key].Name != m.Source {
			key += "-2"
		}
		s.file.Volumes[key] = &volume{Name: m.Source}
		return key
	}
	declared := s.file.Volumes[key]
	if options := m.VolumeOptions; options != nil {
		to := volume{Labels: userLabels(options.Labels)}
		if driver := options.DriverConfig; driver != nil {
			if driver.Name != "" && driver.Name != "local" {
				t.note(s, "volume %s uses the Docker plugin %s, which gitswarm does not support. It was imported as a local volume; if it was a network share, configure it with driver_opts", key, driver.Name)
			} else if len(driver.Options) > 0 {
				to.DriverOpts = driver.Options
			}
		}
		if len(to.Labels) > 0 || len(to.DriverOpts) > 0 {
			declared = &to
		}
	}
	s.file.Volumes[key] = declared
	return key
}

// MountPassword matches the password in a network share's options. The groups are the text before the
// password, and the password.
var MountPassword = regexp.MustCompile(`((?:^|,)pass(?:word)?=)((?:[^,]|,,)+)`)

// addCreateVolumeStep adds a manual step to create a volume that several stacks mount but none
// owns.
func (t *translation) addCreateVolumeStep(m mount.Mount) {
	command := "gitswarm volume create " + ShellQuote(m.Source)
	if m.VolumeOptions != nil && m.VolumeOptions.DriverConfig != nil {
		options := m.VolumeOptions.DriverConfig.Options
		for _, name := range slices.Sorted(maps.Keys(options)) {
			option := name + "=" + MountPassword.ReplaceAllString(options[name], "${1}PASSWORD") // the README is in git
			command += " --opt " + ShellQuote(MountPassword.ReplaceAllString(option, "${1}PASSWORD"))
		}
	}
	t.step("volumes shared by several stacks", command)
}

// sharedVolumes returns the set of volumes that are mounted by more than one stack.
func sharedVolumes(stacks []*stack) map[string]bool {
	users := map[string]string{}
	shared := map[string]bool{}
	for _, s := range stacks {
		for _, service := range s.services {
			if service.Spec.TaskTemplate.ContainerSpec == nil {
				continue
			}
			for _, m := range service.Spec.TaskTemplate.ContainerSpec.Mounts {
				if m.Type == mount.TypeVolume && m.Source != "" {
					shared[m.Source] = shared[m.Source] || users[m.Source] != "" && users[m.Source] != s.name
					users[m.Source] = s.name
				}
			}
		}
	}
	return shared
}

// configs translates a service's configs and adds their contents as files.
func (t *translation) configs(s *stack, name string, from []*swarm.ConfigReference, to *service) {
	for _, ref := range from {
		config, ok := t.configsByID[ref.ConfigID]
		if ref.File == nil || !ok {
			t.note(s, "service %s: config %s was omitted because it is not mounted as a file", name, ref.ConfigName)
			continue
		}
		key := s.key("config", ref.ConfigName)
		if s.file.Configs == nil {
			s.file.Configs = map[string]*fileDef{}
		}
		if s.file.Configs[key] == nil {
			stored := fileDef{File: s.addFile(s.fileName(key, ref.File.Name), config.Spec.Data)}
			if config.Spec.Templating != nil {
				stored.TemplateDriver = config.Spec.Templating.Name
			}
			s.file.Configs[key] = &stored
		}
		to.Configs = append(to.Configs, fileReference(key, "/"+key, fileRef{Target: ref.File.Name, UID: ref.File.UID, GID: ref.File.GID}, ref.File.Mode))
	}
}

// secrets translates a service's secrets. The Docker API does not expose their contents. A secret
// that is missing from Swarm.Values is therefore declared as external, and a manual step tells the
// user to set it.
func (t *translation) secrets(s *stack, name string, from []*swarm.SecretReference, to *service) {
	for _, ref := range from {
		if ref.File == nil {
			t.note(s, "service %s: secret %s was omitted because it is not mounted as a file", name, ref.SecretName)
			continue
		}
		key := s.key("secret", ref.SecretName)
		if s.file.Secrets == nil {
			s.file.Secrets = map[string]*fileDef{}
		}
		if s.file.Secrets[key] == nil {
			secret := t.secretsByID[ref.SecretID]
			stored := fileDef{External: true}
			if key != ref.SecretName {
				stored.Name = ref.SecretName
			}
			if value := t.from.Values[ref.SecretID]; value != nil {
				stored = fileDef{File: s.addFile(s.fileName(key, "")+".age", value)}
			} else {
				t.step("secrets, which cannot be exported from Docker", "gitswarm secret set "+ShellQuote(ref.SecretName)+" < FILE")
			}
			if secret.Spec.Templating != nil {
				stored.TemplateDriver = secret.Spec.Templating.Name
			}
			if secret.Spec.Driver != nil {
				t.note(s, "secret %s comes from the Docker plugin %s, which gitswarm does not support; set it manually, or with `secret_command` in the daemon configuration", key, secret.Spec.Driver.Name)
			}
			s.file.Secrets[key] = &stored
		}
		to.Secrets = append(to.Secrets, fileReference(key, "/run/secrets/"+key, fileRef{Target: ref.File.Name, UID: ref.File.UID, GID: ref.File.GID}, ref.File.Mode))
	}
}

// defaultFileMode is the default mode of configs and secrets.
const defaultFileMode = 0o444

// fileReference returns a service's reference to a config or secret, using the short syntax if all
// options have their defaults.
func fileReference(key, defaultTarget string, long fileRef, mode fs.FileMode) any {
	long.Source = key
	if long.Target == key || long.Target == defaultTarget {
		long.Target = ""
	}
	if long.UID == "0" {
		long.UID = ""
	}
	if long.GID == "0" {
		long.GID = ""
	}
	if mode.Perm() != defaultFileMode {
		long.Mode = new(octal(mode.Perm()))
	}
	if long == (fileRef{Source: key}) {
		return key
	}
	long.Target = cmp.Or(long.Target, defaultTarget)
	return long
}
