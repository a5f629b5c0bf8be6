package compose

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/gitswarm/gitswarm/gitsync/compose/files"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/swarm"
)

// storage is what a container sees beside its image: mounts, configs, secrets
// and files of the repository.
func (c *conversion) storage(task *swarm.TaskSpec, from types.ServiceConfig) error {
	for i, volume := range from.Volumes {
		key := fmt.Sprintf("volumes[%d]", i)
		if !path.IsAbs(volume.Target) {
			c.refuseKey(from.Name, key, "target %q is not an absolute path in the container", volume.Target)
			continue
		}
		if relativeBind(volume) && swarm.TemplatePattern.MatchString(volume.Source) {
			c.refuseKey(from.Name, key, "%s: templates are not supported in a relative path; mount a volume with the template in its name: instead", volume.Source)
			continue
		}
		if relativeBind(volume) {
			if folder, kept := c.folders[inside(c.project.Dir, volume.Source)]; kept {
				task.Mounts = append(task.Mounts, c.keptMount(from.Name, volume, folder))
				continue
			}
			if c.mountWorkTree(task, from.Name, key, volume) {
				continue
			}
			if err := c.repository(task, from.Name, volume); err != nil {
				return err
			}
			continue
		}
		task.Mounts = append(task.Mounts, withFilesystem(c.mount(from.Name, key, volume), volume))
	}
	for _, text := range from.Tmpfs {
		task.Mounts = append(task.Mounts, c.tmpfs(from.Name, text))
	}
	for _, config := range from.Configs {
		if err := c.config(task, from.Name, types.FileReferenceConfig(config)); err != nil {
			return err
		}
	}
	for _, secret := range from.Secrets {
		if err := c.secret(task, from.Name, types.FileReferenceConfig(secret)); err != nil {
			return err
		}
	}
	c.decryptInWorkTree(task)
	c.targets(task, from.Name)
	return nil
}

// targets sorts by target, and refuses two things at one place.
func (c *conversion) targets(task *swarm.TaskSpec, service string) {
	slices.SortStableFunc(task.Mounts, func(a, b swarm.Mount) int { return cmp.Compare(a.Target, b.Target) })
	slices.SortStableFunc(task.Files, func(a, b swarm.File) int { return cmp.Compare(a.Target, b.Target) })
	taken := map[string]bool{}
	for _, mount := range task.Mounts {
		if taken[mount.Target] {
			c.refuseKey(service, "volumes", "two mounts have the target %s; remove one", mount.Target)
		}
		taken[mount.Target] = true
	}
	for _, file := range task.Files {
		if taken[file.Target] {
			c.refuseKey(service, string(file.Kind)+"s", "%s has a target that is already in use: %s", file.Name, file.Target)
		}
		taken[file.Target] = true
	}
}

func (c *conversion) mount(service, key string, from types.ServiceVolumeConfig) swarm.Mount {
	mount := swarm.Mount{Kind: swarm.MountKind(from.Type), Source: from.Source, Target: path.Clean(from.Target), ReadOnly: from.ReadOnly}
	switch mount.Kind {
	case swarm.MountBind:
		mount.Source = path.Clean(from.Source)
		if from.Bind != nil {
			mount.Propagation, mount.CreateHost = from.Bind.Propagation, bool(from.Bind.CreateHostPath)
		}
		if mount.Propagation != "" && !slices.Contains([]string{"private", "rprivate", "shared", "rshared", "slave", "rslave"}, mount.Propagation) {
			c.refuseKey(service, key, "unknown propagation %q; use rprivate, rslave or rshared", mount.Propagation)
		}
	case swarm.MountVolume:
		if from.Source != "" {
			mount.Source = c.volumeName(from.Source)
		}
		if from.Volume != nil {
			mount.NoCopy, mount.Subpath = from.Volume.NoCopy, from.Volume.Subpath
		}
		if part := c.taskSubpath(from.Source); part != "" {
			mount.Subpath, mount.MakeSubpath = path.Join(part, mount.Subpath), true
		}
		if mount.Subpath != "" && (!files.Below(path.Clean(mount.Subpath)) || strings.ContainsRune(mount.Subpath, 0)) {
			c.refuseKey(service, key, "subpath %q is outside the volume", mount.Subpath)
		}
	case swarm.MountTmpfs:
		mount.Source = ""
		if from.Tmpfs != nil {
			mount.Size, mount.Mode = c.byteSize(service, key, int64(from.Tmpfs.Size)), fs.FileMode(from.Tmpfs.Mode&0o7777)
		}
	}
	return mount
}

// tmpfs reads TARGET[:OPTION,…].
func (c *conversion) tmpfs(service, text string) swarm.Mount {
	target, options, _ := strings.Cut(text, ":")
	mount := swarm.Mount{Kind: swarm.MountTmpfs, Target: path.Clean(target)}
	if !path.IsAbs(target) {
		c.refuseKey(service, "tmpfs", "target %q is not an absolute path in the container", target)
	}
	for option := range strings.SplitSeq(options, ",") {
		if option == "" {
			continue
		}
		name, value, _ := strings.Cut(option, "=")
		var err error
		switch name {
		case "size":
			var bytes types.UnitBytes
			if bytes.DecodeMapstructure(value) != nil || bytes < 0 {
				err = errors.New("must be a size, as in size=64m")
			}
			mount.Size = int64(bytes)
		case "mode":
			mode, wrong := strconv.ParseUint(value, 8, 12)
			if wrong != nil {
				err = errors.New("must be octal, as in mode=1777")
			}
			mount.Mode = fs.FileMode(mode)
		case "ro", "rw", "exec", "noexec", "suid", "nosuid", "dev", "nodev", "noatime", "nodiratime", "relatime":
			if option != name {
				err = errors.New("does not take a value")
			}
			if name == "ro" || name == "rw" {
				mount.ReadOnly = name == "ro"
			} else {
				mount.Options = append(withoutOption(mount.Options, name), option)
			}
		case "uid", "gid", "nr_inodes", "nr_blocks":
			if !tmpfsNumber.MatchString(value) {
				err = errors.New("must be a number")
			}
			mount.Options = append(withoutOption(mount.Options, name), option)
		default:
			err = errors.New("is unknown")
		}
		if err != nil {
			c.refuseKey(service, "tmpfs", "option %q %v", option, err)
		}
	}
	slices.Sort(mount.Options)
	return mount
}

var tmpfsNumber = lazyregexp.New(`^[0-9]+[kmgKMG]?$`)

// withoutOption leaves out what an option replaces that follows: the same with another value,
// or its opposite. The order of options is not kept.
func withoutOption(options []string, name string) []string {
	return slices.DeleteFunc(options, func(option string) bool {
		other, _, _ := strings.Cut(option, "=")
		return strings.TrimPrefix(other, "no") == strings.TrimPrefix(name, "no")
	})
}

func (c *conversion) config(task *swarm.TaskSpec, service string, ref types.FileReferenceConfig) error {
	file := c.reference(service, "configs", swarm.FileConfig, ref)
	if file.Target = cmp.Or(ref.Target, ref.Source); !path.IsAbs(file.Target) {
		file.Target = "/" + file.Target
	}
	file.Target = path.Clean(file.Target)
	config := c.model.Configs[ref.Source]
	inline := config.Content != "" || config.Environment != ""
	return c.content(task, file, "configs", types.FileObjectConfig(config), inline, config.Content, maxConfig)
}

func (c *conversion) secret(task *swarm.TaskSpec, service string, ref types.FileReferenceConfig) error {
	file := c.reference(service, "secrets", swarm.FileSecret, ref)
	if file.Target = cmp.Or(ref.Target, ref.Source); !path.IsAbs(file.Target) {
		file.Target = "/run/secrets/" + file.Target
	}
	file.Target = path.Clean(file.Target)
	secret := types.FileObjectConfig(c.model.Secrets[ref.Source])
	return c.content(task, file, "secrets", secret, secret.Environment != "", secret.Content, maxSecret)
}

// reference is what a service says of a config or secret that it uses.
func (c *conversion) reference(service, section string, kind swarm.FileKind, ref types.FileReferenceConfig) swarm.File {
	file := swarm.File{Kind: kind, Name: ref.Source, Content: swarm.Digest(string(kind) + ":" + ref.Source)}
	id := func(text string) uint32 {
		number, err := strconv.ParseUint(cmp.Or(text, "0"), 10, 31)
		if err != nil {
			c.refuseKey(service, section, "ID %q for %s must be numeric; user and group names cannot be resolved outside the image", text, ref.Source)
		}
		return uint32(number)
	}
	file.UID, file.GID = id(ref.UID), id(ref.GID)
	if ref.Mode != nil && *ref.Mode != 0o444 {
		file.Mode = fs.FileMode(*ref.Mode).Perm()
		switch {
		case *ref.Mode <= 0:
			c.refuseKey(service, section, "invalid mode %o for %s; must be between 0001 and 0777", int64(*ref.Mode), ref.Source)
		case *ref.Mode > 0o777:
			c.warnKey(service, section, "mode %o for %s is not between 0001 and 0777; using %04o, as Docker does", int64(*ref.Mode), ref.Source, int64(file.Mode))
		}
	}
	return file
}

// content says where the bytes of a config or secret come from.
func (c *conversion) content(task *swarm.TaskSpec, file swarm.File, section string, from types.FileObjectConfig, inline bool, text string, limit int64) error {
	rule := section + "." + file.Name
	at, key := c.classes.at(rule), string(file.Content)
	file.Template = from.TemplateDriver != ""
	if bool(from.External) {
		file.Name = swarm.ExternalContent + cmp.Or(from.Name, file.Name)
		file.Content = swarm.Digest(file.Name)
	}
	task.Files = append(task.Files, file)
	if data := c.uncommittedDotEnv(inside(c.project.Dir, from.File)); data != nil {
		inline, text = true, string(data)
	}
	_, isInline := c.result.Inline[key]
	_, isPath := c.result.Paths[key]
	switch {
	case file.Kind == swarm.FileSecret && file.Name == swarm.ExternalContent+SigningKeySecret:
		c.refuse(at, rule, "", "%s is reserved for signing the cluster's commits; use a secret with another name", SigningKeySecret)
		return nil
	case bool(from.External) || isInline || isPath:
		return nil
	case inline && from.Environment != "":
		value, ok := c.model.Environment[from.Environment]
		if !ok {
			c.refuse(at, rule, "", "variable %s is not set; %s", from.Environment, c.unsetRemedy(from.Environment))
			c.setCode(swarm.FindingUnsetVariable)
			c.blameDotEnv(from.Environment)
		}
		text = value
		fallthrough
	case inline:
		if int64(len(text)) > limit {
			c.refuse(at, rule, "", "is larger than %s; make it smaller or split it", bytesize.Exact(limit))
		}
		c.result.Inline[key] = []byte(text)
		return nil
	case from.File == "":
		c.refuse(at, rule, "", "has no content; set file: or environment:")
		return nil
	}
	return c.contentFile(rule+".file", key, from.File, limit)
}

func (c *conversion) contentFile(rule, key, name string, limit int64) error {
	at := c.classes.at(rule)
	if problem := escapes(c.project.Dir, name); problem != "" {
		c.refuse(at, rule, "", "%s", problem)
		return nil
	}
	name = inside(c.project.Dir, name)
	found, folder, err := c.from.Files(name, 1)
	var refused *files.Refusal
	switch {
	case absent(err):
		c.refuse(at, rule, "", "%v; %s", err, missingContentAdvice(rule, name))
		c.setCode(swarm.FindingMissingFile)
	case errors.As(err, &refused):
		c.refuse(at, rule, "", "%v", refused)
	case err != nil:
		return fatal{err}
	case folder:
		c.refuse(at, rule, "", "%s is a directory; expected a file", name)
	case found[0].Size > limit:
		c.refuse(at, rule, "", "%v", files.TooLarge(name, limit))
	case found[0].Size == 0 && strings.HasPrefix(key, pageKind+":"):
		c.refuse(at, rule, "", "%s is empty; add the HTML of the page", name)
	case found[0].Size == 0: // as a shell leaves it behind where the command that writes it fails
		c.warn(at, rule, "", "%s is empty, so the container gets an empty file; add its content, or encrypt it again", name)
	}
	c.result.Paths[key] = name
	return nil
}
