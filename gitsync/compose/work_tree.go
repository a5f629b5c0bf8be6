package compose

import (
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/gitsync/compose/files"
	"github.com/gitswarm/gitswarm/gitsync/compose/volumes"
	"github.com/gitswarm/gitswarm/internal/develop"
	"github.com/gitswarm/gitswarm/swarm"
)

// WorkTree makes a project load as `gitswarm up` runs it: on the host that has its files, as under
// Docker Compose. Only a Project sets it, so nothing in a Compose file can reach the host this way.
type WorkTree struct {
	Root string `cbor:"1,keyasint,omitempty"` // absolute path of the tree on the host
	Top  string `cbor:"2,keyasint,omitempty"` // absolute paths below this one belong to the project
	Home string `cbor:"3,keyasint,omitempty"` // what ~ stands for

	// Services selects these services and their dependencies; if it is empty, profiles select them.
	// Running are selected too, if the files still have them.
	Services []string `cbor:"4,keyasint,omitempty"`
	Running  []string `cbor:"5,keyasint,omitempty"`

	// DotEnv is what `env_file: .env` adds to that file. Project.Stored is used only for interpolation,
	// because it includes the shell's variables.
	DotEnv     map[string]string `cbor:"6,keyasint,omitempty"`
	SkipDotEnv bool              `cbor:"7,keyasint,omitempty"` // .env is not used for interpolation

	// DotEnvFile is the text of an uncommitted .env, which the tree lacks so that no build can read it.
	// Overrides are the variables of DotEnv that do not come from that file.
	DotEnvFile []byte            `cbor:"11,keyasint,omitempty"`
	Overrides  map[string]string `cbor:"12,keyasint,omitempty"`

	// Earlier versions turned data directories into volumes, as a commit does. One of DataDirs, which
	// are host paths, stays a volume if its name is among Volumes.
	DataDirs []string `cbor:"8,keyasint,omitempty"`
	Volumes  []string `cbor:"9,keyasint,omitempty"`

	Encrypted []string `cbor:"10,keyasint,omitempty"` // host paths of mounted files that are decrypted, as in a commit

	// Trace is optional, and works only in this process. It gets the name of each variable that the
	// files use and that is set.
	Trace func(name string) `cbor:"-"`

	// IsDataDir is optional, and works only in this process. It adds host paths to DataDirs.
	IsDataDir func(name string) bool `cbor:"-"`
}

// isDotEnv reports whether content is that of an uncommitted .env, which is secret. The tree may be nil.
func (t *WorkTree) isDotEnv(content []byte) bool {
	return t != nil && len(content) > 0 && slices.Equal(content, t.DotEnvFile)
}

// hostPath returns the absolute form of a path that is relative to the project.
func (l *loading) hostPath(name string) string {
	return inside(path.Join(l.project.WorkTree.Root, l.project.Dir), name)
}

// relativePath makes a path of a working tree relative to base if it begins with ~ or is an absolute
// path of the project, as one that begins with ${PWD} is. It returns any other path unchanged.
func (l *loading) relativePath(base, name string) string {
	tree := l.project.WorkTree
	switch {
	case tree == nil:
		return name
	case tree.Home != "" && (name == "~" || strings.HasPrefix(name, "~/")):
		name = tree.Home + name[1:]
	case !path.IsAbs(name) || swarm.TemplatePattern.MatchString(name) || !strings.HasPrefix(path.Clean(name)+"/", tree.Top+"/"):
		return name
	}
	relative, err := filepath.Rel(path.Join(tree.Root, base), name)
	if err != nil {
		return name
	}
	return "./" + relative
}

// pathIn returns a path that a document writes, relative to the document's base if it can be.
func (l *loading) pathIn(doc *document, node *yaml.Node) string {
	return l.relativePath(doc.base, doc.text(node))
}

// adaptToWorkTree rewrites the model of a working tree so that the conversion need not know about
// ~ and ${PWD}, and builds what Docker Compose builds.
func (l *loading) adaptToWorkTree(model *types.Project) {
	if l.project.WorkTree == nil {
		return
	}
	l.outline.Partial = l.outline.Partial || len(model.DisabledServices) > 0
	relative := func(name *string) { *name = l.relativePath(l.project.Dir, *name) }
	for _, name := range slices.Sorted(maps.Keys(model.Services)) {
		service := model.Services[name]
		for i := range service.Volumes {
			if service.Volumes[i].Type == types.VolumeTypeBind {
				relative(&service.Volumes[i].Source)
			}
		}
		for i := range service.EnvFiles {
			relative(&service.EnvFiles[i].Path)
		}
		for i := range service.LabelFiles {
			relative(&service.LabelFiles[i])
		}
		if build := service.Build; build != nil {
			relative(&build.Context)
			build.Dockerfile = l.relativePath(inside(l.project.Dir, build.Context), build.Dockerfile)
			for key, context := range build.AdditionalContexts {
				build.AdditionalContexts[key] = l.relativePath(l.project.Dir, context)
			}
			if !isBuilt(service) && service.PullPolicy != types.PullPolicyAlways {
				service.PullPolicy, l.outline.Pulled = types.PullPolicyBuild, append(l.outline.Pulled, name)
			}
		}
		l.watchRules(service)
		model.Services[name] = service
	}
	for name, config := range model.Configs {
		relative(&config.File)
		model.Configs[name] = config
	}
	for name, secret := range model.Secrets {
		relative(&secret.File)
		model.Secrets[name] = secret
	}
	for _, volume := range model.Volumes {
		if device := volume.DriverOpts["device"]; strings.Contains(volume.DriverOpts["o"], "bind") && device != "" {
			volume.DriverOpts["device"] = l.relativePath(l.project.Dir, device)
		}
	}
	l.classes.findings = slices.DeleteFunc(l.classes.findings, func(f finding) bool {
		return f.Class == swarm.Warned && strings.HasPrefix(f.Rule+".", "services."+f.Service+".develop.")
	})
}

// watchRules adds a service's develop.watch to the outline.
func (l *loading) watchRules(service types.ServiceConfig) {
	if service.Develop == nil {
		return
	}
	key := "services." + service.Name + ".develop"
	for _, from := range service.Develop.Watch {
		rule := develop.WatchRule{
			Service: service.Name, Path: path.Clean(l.hostPath(l.relativePath(l.project.Dir, from.Path))), Action: develop.Action(from.Action),
			Target: from.Target, Include: from.Include, Ignore: from.Ignore, InitialSync: from.InitialSync,
		}
		switch exec := from.Exec; {
		case rule.Action == develop.Rebuild && service.Build == nil:
			l.refuse(l.classes.at(key), key, service.Name, "action rebuild needs a build section; add one, or use restart")
		case rule.Action == develop.SyncExec && len(exec.Command) == 0:
			l.refuse(l.classes.at(key), key, service.Name, "action sync+exec needs a command; set exec.command")
		case rule.Action == develop.SyncExec:
			rule.Exec = &develop.WatchExec{Command: exec.Command, User: exec.User, WorkingDir: exec.WorkingDir, Env: exec.Environment.ToMapping().Values()}
		}
		l.outline.Rules = append(l.outline.Rules, rule)
	}
}

// mountWorkTree converts a relative bind mount of a working tree. It reports false for a project
// from git, and for a file that must be decrypted.
func (c *conversion) mountWorkTree(task *swarm.TaskSpec, service, key string, from types.ServiceVolumeConfig) bool {
	if c.project.WorkTree == nil || slices.Contains(c.project.WorkTree.Encrypted, c.hostPath(from.Source)) {
		return false
	}
	volume := volumes.Named(relativeTo(c.project.Dir, inside(c.project.Dir, from.Source)))
	from.Source = c.hostPath(from.Source)
	mount := c.mount(service, key, from)
	mount.WorkTree = true
	task.Mounts = append(task.Mounts, mount)
	if _, declared := c.model.Volumes[volume]; declared {
		volume = ""
	}
	c.outline.Mounts = append(c.outline.Mounts, develop.BindMount{
		Service: swarm.DeclaredService(service), Source: mount.Source, Target: mount.Target, ReadOnly: mount.ReadOnly, Volume: volume,
	})
	return true
}

// isProtected reports whether a service's backup or standby applies to a data directory, given by its path in
// the tree and the name of its volume. Such a directory is a volume in a working tree too.
func (c *conversion) isProtected(dir, volume string) bool {
	for _, service := range c.model.Services {
		own, _ := service.Extensions["x-gitswarm"].(map[string]any)
		backup, _ := own["backup"].(map[string]any)
		var writesDir, writesVolume bool
		for _, mount := range service.Volumes {
			writesDir = writesDir || !mount.ReadOnly && relativeBind(mount) && strings.HasPrefix(inside(c.project.Dir, mount.Source)+"/", dir+"/")
			writesVolume = writesVolume || !mount.ReadOnly && mount.Type == types.VolumeTypeVolume && mount.Source != ""
		}
		implied := !writesVolume && (own["standby"] != nil || own["backup"] != nil && backup["volume"] == nil)
		if writesDir && (implied || backup["volume"] == volume) {
			return true
		}
	}
	return false
}

// decryptInWorkTree mounts the plaintext over the encrypted files in a task's mounted directories. A file
// that the cluster has no key for stays as it is, as under Docker Compose.
func (c *conversion) decryptInWorkTree(task *swarm.TaskSpec) {
	if c.project.WorkTree == nil {
		return
	}
	for _, mount := range task.Mounts {
		for _, encrypted := range c.project.WorkTree.Encrypted {
			below, inside := strings.CutPrefix(encrypted, mount.Source+"/")
			target := path.Join(mount.Target, below)
			if !mount.WorkTree || !inside || task.CoverOf(target).Target != mount.Target {
				continue
			}
			name := strings.TrimPrefix(encrypted, strings.TrimSuffix(c.project.WorkTree.Root, "/")+"/")
			if _, err := c.from.Read(name, maxFileBytes); err != nil {
				continue
			}
			if file, err := c.repositoryFile(name); err == nil {
				file.Target, file.Writable = target, !mount.ReadOnly
				task.Files = append(task.Files, file)
			}
		}
	}
}

// dotEnvValues returns the stored variables that `env_file: .env` passes to a container.
func (l *loading) dotEnvValues() map[string]string {
	if l.project.WorkTree != nil {
		return l.project.WorkTree.DotEnv
	}
	return l.storedValues()
}

// uncommittedDotEnv returns WorkTree.DotEnvFile if name is that file's path in the tree.
func (l *loading) uncommittedDotEnv(name string) []byte {
	if l.project.WorkTree == nil || name != inside(l.project.Dir, ".env") {
		return nil
	}
	return l.project.WorkTree.DotEnvFile
}

// isStoredDotEnv reports whether a file is the .env of a working tree whose values are stored as they
// have been expanded.
func (l *loading) isStoredDotEnv(name string) bool {
	return l.project.WorkTree != nil && len(l.project.WorkTree.DotEnv) > 0 && name == inside(l.project.Dir, ".env")
}

// traceVariables reports the variables that the Compose files use to WorkTree.Trace.
func (l *loading) traceVariables() {
	if l.project.WorkTree == nil || l.project.WorkTree.Trace == nil {
		return
	}
	for _, doc := range l.docs {
		walkKeys(doc.top, keyPath{}, func(at keyPath, node *yaml.Node) {
			for _, part := range doc.fragments(at, node) {
				for name := range doc.lookups(part) {
					l.traceVariable(name)
				}
			}
		})
	}
}

func (l *loading) traceVariable(name string) {
	if tree := l.project.WorkTree; tree != nil && tree.Trace != nil {
		tree.Trace(name)
	}
}

// describe completes the outline of a working tree that has loaded.
func (r rendered) describe(project Project, from *files.Confined) develop.Outline {
	outline := r.Outline
	if project.WorkTree == nil {
		return outline
	}
	outline.Reads, outline.SecretFiles = slices.Sorted(maps.Keys(from.Reads)), r.secretFiles()
	for _, service := range r.Stack.Services {
		if service.Task.Health == nil {
			outline.Unchecked = append(outline.Unchecked, service.Name)
		}
		if service.Restart.Implicit {
			outline.NoRestart = append(outline.NoRestart, service.Name)
		}
		build := service.Build
		if build == nil {
			continue
		}
		ignoreFiles := []string{path.Join(build.Context, ".dockerignore")}
		if build.Dockerfile != "" {
			ignoreFiles = slices.Insert(ignoreFiles, 0, build.Dockerfile+".dockerignore")
		}
		outline.Contexts = append(outline.Contexts, develop.BuildContext{Service: service.Name, Dir: build.Context, IgnoreFiles: ignoreFiles})
		for _, named := range build.Contexts {
			if named.Path != "" {
				outline.Contexts = append(outline.Contexts, develop.BuildContext{
					Service: service.Name, Dir: named.Path, IgnoreFiles: []string{path.Join(named.Path, ".dockerignore")},
				})
			}
		}
	}
	return outline
}
