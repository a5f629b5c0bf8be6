package compose

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/gitsync/compose/files"
	"github.com/gitswarm/gitswarm/internal/develop"
	"github.com/gitswarm/gitswarm/swarm"
)

// Project says what to load. All paths are relative to the root of the tree.
type Project struct {
	Name      string            `cbor:"1,keyasint,omitempty"` // of the stack; empty: as its files say, else as its folder
	Dir       string            `cbor:"2,keyasint,omitempty"` // relative paths in compose files start here; its .env is read
	Files     []string          `cbor:"3,keyasint,omitempty"` // each overrides those before; empty: compose.yaml of Dir and its override
	EnvFiles  []string          `cbor:"4,keyasint,omitempty"` // more variables; each overrides those before, and .env
	Variables map[string]string `cbor:"5,keyasint,omitempty"` // override those of files
	Profiles  []string          `cbor:"6,keyasint,omitempty"` // services of other profiles are left out

	Override string `cbor:"7,keyasint,omitempty"` // the entry of Files that is merged implicitly; it gets a warning

	SkipBuilds bool `cbor:"220,keyasint,omitempty"` // build sections are not converted, so Reads omits their files

	// Volumes names the volumes that the stack has in the cluster. An anonymous volume that was given
	// one of these names keeps it. With NameVolumes, all anonymous volumes get names.
	Volumes     []string `cbor:"320,keyasint,omitempty"`
	NameVolumes bool     `cbor:"321,keyasint,omitempty"`

	Generated map[string]string `cbor:"530,keyasint,omitempty"` // values for the variables that the files declare as generated

	Stored  map[string]StoredVariable `cbor:"255,keyasint,omitempty"` // override those of files, but not Variables
	EnvLint EnvLint                   `cbor:"256,keyasint,omitempty"`

	WorkTree *WorkTree `cbor:"260,keyasint,omitempty"` // set only by `gitswarm up`

	PreviewOverrides *PreviewOverrides `cbor:"500,keyasint,omitempty"`

	Unreviewed bool `cbor:"-"` // the files are not from the deployed branch; see loadGuarded
}

// Loaded is a project, rendered. Service.Spec and TaskSpec.Manifest are empty,
// and File.Content is a key of Contents, until they are resolved and stored.
// Directories are not in Contents; see DirectoryScan.
// An image's own health check is meant by a nil Health or a Health without
// Test, none at all by the Test {"NONE"}.
type Loaded struct {
	Stack    swarm.Stack
	Findings []swarm.Finding   // warnings, by file and line
	Contents map[string][]byte // by "config:NAME", "secret:NAME" or "repo:PATH"
	Reads    []string          // paths of the tree that were looked at, sorted, absent ones too; a final / stands for all below

	Locked    []string        // single files of the tree that services mount without :ro, though what containers write to them is lost
	Encrypted map[string]bool // keys of Contents that come from encrypted files
	Secret    bool            // so does a part of what services say: variables, env files, or the Compose file itself

	Files       []string // Compose files, in the order in which they were read
	SecretFiles []string // files of the tree that secrets name, sorted

	Outline develop.Outline // only with Project.WorkTree

	from     *files.Confined // for ApplyScan
	keys     []swarm.Finding // every key that was read, for Place
	redactor *redactor       // for Hide
	secrecy  secrecy
	stored   map[string]StoredVariable
}

// Error says why a project is refused.
type Error struct {
	Findings []swarm.Finding // warnings and, at least one, refusals, by file and line
	Reads    []string        // as in Loaded: another commit must touch one of them to mend it
}

// Error lists the refusals, one a line.
func (e *Error) Error() string {
	var lines []string
	for _, f := range e.Findings {
		if f.Class == swarm.Refused {
			lines = append(lines, FindingText(f))
		}
	}
	return strings.Join(lines, "\n")
}

// FindingText writes a finding for people: "compose.yaml:12:
// services.web.runtime: …".
func FindingText(f swarm.Finding) string {
	text := place{f.File, f.Line}.String()
	if f.Rule != "" {
		text += ": " + f.Rule
	}
	return text + ": " + f.Text
}

// Load renders one project in a child process. It fails with *Error if the
// project is refused, or with another error if the tree could not be read or
// the child not be started.
func Load(ctx context.Context, limits Limits, tree Tree, project Project) (Loaded, error) {
	result := LoadAll(ctx, limits, tree, []Project{project})[0]
	return result.Loaded, result.Err
}

// Result is what Load returns for one of several projects.
type Result struct {
	Loaded Loaded
	Err    error
}

// LoadAll is that of a Loader that keeps nothing.
func LoadAll(ctx context.Context, limits Limits, tree Tree, projects []Project) []Result {
	l := &Loader{Limits: limits}
	defer l.Close()
	return l.LoadAll(ctx, tree, projects)
}

// load renders one project in the worker's child.
func (w *worker) load(ctx context.Context, tree Tree, project Project) (Loaded, error) {
	from := files.Confine(tree)
	result, err := w.render(ctx, from, project)
	reads := slices.Sorted(maps.Keys(from.Reads))
	if err != nil {
		return Loaded{}, fmt.Errorf("load stack in directory %q: %w", project.Dir, err)
	}
	redactor := newRedactor(from, result)
	redactor.loaderFindings(result.Findings)
	result.Findings = append(result.Findings, buildLeaks(from, result)...)
	if result.refused() {
		return Loaded{}, &Error{Findings: visible(result.Findings), Reads: reads}
	}

	loaded := Loaded{Stack: result.Stack, Findings: visible(result.Findings), Contents: result.Inline, Locked: result.Locked, from: from, keys: result.Findings, redactor: redactor}
	if loaded.Contents == nil {
		loaded.Contents = map[string][]byte{}
	}
	loaded.Secret, loaded.Encrypted = len(from.Encrypted) > 0, map[string]bool{}
	for key := range loaded.Contents { // written in the Compose file, perhaps with variables
		loaded.Encrypted[key] = loaded.Secret || project.WorkTree.isDotEnv(loaded.Contents[key])
	}
	loaded.noteSecrecy(from, project, result.Secrecy)
	unusable, err := fill(loaded.Contents, from, result)
	if err != nil {
		return Loaded{}, fmt.Errorf("load stack %q: %w", result.Stack.Name, redactor.error(err))
	}
	for _, key := range slices.Sorted(maps.Keys(result.Paths)) {
		loaded.Encrypted[key] = from.Encrypted[result.Paths[key]]
		if warning, is := stillEncrypted(result, key, loaded.Contents[key]); is && len(loaded.Findings) < maxUnusable {
			loaded.Findings = append(loaded.Findings, warning)
		}
	}
	loaded.SecretFiles = result.secretFiles()
	for _, name := range result.Files {
		loaded.Files = append(loaded.Files, loaded.Hide(name)) // a variable may be part of a name
	}
	loaded.Reads = slices.Sorted(maps.Keys(from.Reads))
	loaded.Outline = result.describe(project, from)
	redactor.findings(loaded.Findings)
	redactor.findings(unusable)
	if len(unusable) > 0 {
		return Loaded{}, &Error{Findings: append(loaded.Findings, unusable...), Reads: loaded.Reads}
	}
	return loaded, nil
}

// visible leaves out what is honoured.
func visible(all []swarm.Finding) []swarm.Finding {
	return slices.DeleteFunc(slices.Clone(all), func(f swarm.Finding) bool { return f.Class == swarm.Honoured })
}

// maxUnusable is how many files without content are named before giving up.
const maxUnusable = 10

// fill reads the files that contents stand for. The child has looked at their
// sizes; they are bounded here again, for the child is not trusted. Unusable
// says which files a tree has and gives no content of.
func fill(contents map[string][]byte, from *files.Confined, result rendered) (unusable []swarm.Finding, err error) {
	var total int64
	for _, key := range slices.Sorted(maps.Keys(result.Paths)) {
		limit := int64(maxRepoBytes)
		switch kind, _, _ := strings.Cut(key, ":"); swarm.FileKind(kind) {
		case swarm.FileConfig:
			limit = maxConfig
		case swarm.FileSecret:
			limit = maxSecret
		case pageKind:
			limit = maxPageBytes
		}
		data, err := from.Read(result.Paths[key], limit)
		if err == nil {
			err = refuseEncryptedPage(from, key, result.Paths[key])
		}
		if refused, ok := errors.AsType[*files.Refusal](err); ok && len(unusable) < maxUnusable {
			found := result.user(key)
			found.Class, found.Text = swarm.Refused, refused.Text
			unusable = append(unusable, found)
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("read content %s: %w", key, err)
		}
		if total += int64(len(data)); total > maxRepoBytes+maxTotalBytes {
			return nil, errors.New("the stack's contents are larger than the loader reported")
		}
		contents[key] = data
	}
	return unusable, nil
}
