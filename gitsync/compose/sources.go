package compose

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/gitsync/compose/files"
	"github.com/gitswarm/gitswarm/gitsync/compose/inplace"
	"github.com/gitswarm/gitswarm/internal/develop"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/swarm"
)

// source is where files of the tree come from: the tree itself, or the pipe to
// the process that has it. An error is a *files.Refusal, or the tree's own.
type source interface {
	Read(name string, limit int64) ([]byte, error)
	List(name string) ([]files.Entry, error)
	Files(name string, limit int) (found []files.File, isFolder bool, err error)
	Resolve(name string) (real string, isFolder bool, err error)
}

// loading is one project on its way from files to a stack.
type loading struct {
	project  Project
	from     source
	texts    map[string][]byte // compose and env files, by path in the tree
	bytes    int
	docs     []*document
	seen     map[string]bool // files with their folder, as documents
	classes  *classification
	called   string // by COMPOSE_PROJECT_NAME of its variables, which does not count
	problems []swarm.Finding
	secrets  []string // values of encrypted files, which no finding may quote
	secrecy  secrecy
	hidden   hiddenVariables
	resets   []reset
	outline  develop.Outline
	nested   bool // a file includes or extends another, and compose-go opens that by itself
	selects  bool // the project names profiles, and COMPOSE_PROFILES does not count

	needDotEnv map[swarm.Finding]string   // see blameDotEnv
	optional   map[swarm.Finding][]string // see noteOptional
}

// fatal is an error that no commit mends: the tree could not be read.
type fatal struct{ error }

// text reads a compose or env file once. At says who names it.
func (l *loading) text(at place, name string) ([]byte, error) {
	if data, ok := l.texts[name]; ok {
		return data, nil
	}
	data, err := l.from.Read(name, maxFileBytes)
	if err != nil {
		var refused *files.Refusal
		if errors.As(err, &refused) {
			return nil, err
		}
		return nil, fatal{err}
	}
	l.bytes += len(data)
	if len(l.texts) >= maxFiles || l.bytes > maxTotalBytes {
		text := fmt.Sprintf("the stack exceeds the limit of %d compose and env files or %s in total, at %s", maxFiles, bytesize.Exact(maxTotalBytes), at)
		return nil, &files.Refusal{Text: text}
	}
	data, found := decode(name, data)
	if found != nil {
		return nil, found
	}
	l.texts[name] = data
	return data, nil
}

// inside joins a path as a file writes it to the folder it starts from; the
// result may lie outside of the tree, which reading it will refuse.
func inside(base, name string) string {
	if path.IsAbs(name) {
		return name
	}
	return path.Join(base, name)
}

// refuse notes a problem.
func (l *loading) refuse(at place, rule, service, format string, args ...any) {
	l.problems = append(l.problems, swarm.Finding{
		Rule: rule, Class: swarm.Refused, Service: service, File: at.file, Line: at.line, Text: fmt.Sprintf(format, args...),
	})
}

// setCode sets the code of the problem that was added last.
func (l *loading) setCode(code swarm.FindingCode) { l.problems[len(l.problems)-1].Code = code }

// refuseError notes an error as a problem. It returns what no commit mends.
func (l *loading) refuseError(at place, rule, service string, err error) error {
	var found *located
	if errors.As(err, &found) {
		l.refuse(found.place, rule, service, "%s", found.text)
		l.setCode(found.code)
		return nil
	}
	if _, ok := errors.AsType[fatal](err); ok {
		return err
	}
	l.refuse(at, rule, service, "%v", err)
	return nil
}

// openAll opens the project's files in the order in which they are merged. Those that
// x-gitswarm.files of one names come last.
func (l *loading) openAll(env map[string]string) error {
	namedAt := map[string]place{}
	for i := 0; i < len(l.project.Files); i++ {
		name := l.project.Files[i]
		at, rule := place{file: name}, ""
		if found, ok := namedAt[name]; ok {
			at, rule = found, "x-gitswarm.files"
		}
		known := len(l.docs)
		if err := l.open(at, rule, name, l.project.Dir, env, false, 0); err != nil {
			return err
		}
		if known == len(l.docs) {
			continue
		}
		doc := l.docs[known]
		for _, node := range items(under(under(doc.top, "x-gitswarm"), "files")) {
			if !l.named(doc, []*yaml.Node{node}, "x-gitswarm.files", "") {
				continue
			}
			further := path.Clean(inside(l.project.Dir, l.pathIn(doc, node)))
			if further == l.project.Override {
				l.project.Override = ""
			}
			if !slices.Contains(l.project.Files, further) {
				l.project.Files = append(l.project.Files, further)
				namedAt[further] = place{doc.name, node.Line}
			}
		}
	}
	return nil
}

// open reads a compose file, and then those that it includes or extends.
func (l *loading) open(at place, rule, name, base string, env map[string]string, library bool, depth int) error {
	l.nested = l.nested || depth > 0
	key := strings.Join([]string{name, base, fmt.Sprint(library)}, "\x00")
	if len(l.secrecy.referenced) > 0 { // each include can pass stored values under other names
		key += fmt.Sprint(env)
	}
	if l.seen[key] {
		return nil
	}
	l.seen[key] = true
	if depth > maxDepth {
		l.refuse(at, rule, "", "include and extends are nested more than %d files deep", maxDepth)
		return nil
	}

	data, err := l.text(at, name)
	if err != nil {
		return l.refuseError(at, rule, "", err)
	}
	doc, found := parse(name, data)
	if found != nil {
		if wasEncrypted(l.from, name) && len(data) > 0 { // the parser quotes the text
			found.text = "is not a valid Compose file once decrypted; run `gitswarm validate` on a decrypted copy to see the reason"
		}
		return l.refuseError(at, rule, "", found)
	}
	doc.env, doc.base, doc.library = either(env), base, library
	l.fitOverride(doc)
	l.docs = append(l.docs, doc)
	l.classes.add(doc)
	l.paths(doc)
	l.retyped(doc)

	if !library {
		if err := l.includes(doc, env, depth); err != nil {
			return err
		}
	}
	err = l.extends(doc, env, depth)
	l.recordResets(doc)
	return err
}

// includes opens what include: names.
func (l *loading) includes(doc *document, env map[string]string, depth int) error {
	for i, item := range items(under(doc.top, "include")) {
		rule, at := fmt.Sprintf("include[%d]", i), place{doc.name, item.Line}
		paths, project, envFiles := []*yaml.Node{item}, (*yaml.Node)(nil), (*yaml.Node)(nil)
		if item.Kind == yaml.MappingNode {
			paths, project, envFiles = items(under(item, "path")), under(item, "project_directory"), under(item, "env_file")
		}
		if len(paths) == 0 {
			l.refuse(at, rule, "", "include requires a path")
			continue
		}
		if !l.named(doc, append(slices.Clone(paths), append(items(envFiles), items(project)...)...), rule, "") {
			continue
		}

		base := path.Dir(inside(doc.base, l.pathIn(doc, paths[0])))
		if project != nil {
			base = inside(doc.base, l.pathIn(doc, project))
		}
		inner, err := l.includeEnv(doc, at, rule, base, envFiles, env)
		if err != nil {
			return err
		}
		for _, node := range paths {
			if err := l.open(place{doc.name, node.Line}, rule, inside(doc.base, l.pathIn(doc, node)), base, inner, false, depth+1); err != nil {
				return err
			}
		}
	}
	return nil
}

// includeEnv is the variables of an included file: those of the file that
// includes it, then its own env files or the .env of its folder.
func (l *loading) includeEnv(doc *document, at place, rule, base string, envFiles *yaml.Node, env map[string]string) (map[string]string, error) {
	names := []string{inside(base, ".env")}
	if list := items(envFiles); len(list) > 0 {
		names = nil
		for _, node := range list {
			names = append(names, inside(doc.base, l.pathIn(doc, node)))
		}
	}
	inner := map[string]string{}
	for _, name := range names {
		data, err := l.text(at, name)
		if envFiles == nil && l.noDotEnv(name, err) {
			continue
		}
		if err == nil {
			vars, found := l.parseEnvFile(name, data, either(env), either(inner))
			if found != nil {
				err = found
			}
			l.noteHidden(name, data, vars)
			for key, value := range vars {
				inner[key] = value
			}
		}
		if err != nil {
			if err := l.refuseError(at, rule, "", err); err != nil {
				return nil, err
			}
		}
	}
	for key, value := range env {
		inner[key] = value
	}
	return inner, nil
}

// extends opens the files that services extend.
func (l *loading) extends(doc *document, env map[string]string, depth int) error {
	for _, service := range pairs(under(doc.top, "services")) {
		node := under(under(service.value, "extends"), "file")
		if node == nil {
			continue
		}
		rule := "services." + service.key.Value + ".extends.file"
		if !l.named(doc, []*yaml.Node{node}, rule, service.key.Value) {
			continue
		}
		name := inside(doc.base, l.pathIn(doc, node))
		if err := l.open(place{doc.name, node.Line}, rule, name, path.Dir(name), env, true, depth+1); err != nil {
			return err
		}
	}
	return nil
}

// named refuses paths that are not relative, or lead outside of the tree. It
// reports whether all may be read.
func (l *loading) named(doc *document, nodes []*yaml.Node, rule, service string) bool {
	fine := true
	for _, node := range nodes {
		if _, err := expand(node.Value, doc.env); err != nil {
			fine = false // its variables are refused by themselves
			continue
		}
		name := l.pathIn(doc, node)
		if opened := strings.HasPrefix(rule, "include") || strings.HasSuffix(rule, ".extends.file"); opened && name != doc.text(node) {
			doc.edits = append(doc.edits, inplace.Edit{Value: node, To: strconv.Quote(strings.ReplaceAll(name, "$", "$$"))}) // compose-go opens it
		}
		problem := escapes(doc.base, name)
		if strings.HasPrefix(rule, "secrets.") && path.IsAbs(name) {
			problem = fmt.Sprintf("%s is a host path, but secrets must come from the repository: copy it to ./%s, %s",
				name, path.Base(name), encryptAdvice(inside(doc.base, path.Base(name))))
		}
		if problem != "" {
			l.refuse(place{doc.name, node.Line}, rule, service, "%s", problem)
			fine = false
		}
	}
	return fine
}

// escapes says why a path that a file writes cannot be read, or "".
func escapes(base, name string) string {
	switch {
	case name == "":
		return "the path is empty"
	case strings.Contains(name, "://") || strings.HasPrefix(name, "git@"):
		return fmt.Sprintf("%s is a remote path; copy the file into the repository", name)
	case path.IsAbs(name) || strings.HasPrefix(name, "~") || strings.Contains(name, `\`):
		return fmt.Sprintf("%s is a host path; use a path relative to %s", name, folderName(base))
	case !files.Below(path.Join(base, name)):
		return fmt.Sprintf("%s is outside the repository; only files in the repository can be referenced", name)
	}
	return ""
}

func folderName(base string) string {
	if base == "" || base == "." {
		return "the root of the repository"
	}
	return base
}
