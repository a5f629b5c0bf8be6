package compose

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/gitswarm/gitswarm/gitsync/compose/files"
	"github.com/gitswarm/gitswarm/internal/util/envfile"
	"github.com/gitswarm/gitswarm/internal/util/interpolate"
	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/swarm"
)

var errorLine = lazyregexp.New(`\bline (\d+)\b`)

// parseEnv reads KEY=VALUE lines as Compose does: quotes, comments, export,
// and variables, which are looked up as envfile.Expand describes. A
// variable without value or default is an error, for a password that holds a
// $ would lose its end otherwise.
func parseEnv(name string, data []byte, outer, earlier interpolate.Lookup) (map[string]string, *located) {
	data, found := decode(name, data)
	if found == nil {
		found = checkEnv(name, data)
	}
	if found != nil {
		return nil, found
	}
	if last := string(data[bytes.LastIndexByte(data, '\n')+1:]); last != "" && interpolate.Name(last) == last {
		data = append(slices.Clip(data), '\n') // otherwise a name alone on the last line parses as a value
	}
	missing := map[string]bool{}
	vars, err := envfile.Expand(data, outer, func(key string) (string, bool) {
		value, ok := earlier(key)
		if !ok {
			missing[key] = true
		}
		return value, ok
	})
	if err != nil {
		return nil, envError(name, data, err)
	}

	for _, key := range slices.Sorted(maps.Keys(missing)) {
		if _, ok := vars[key]; ok {
			continue
		}
		if at := envfile.BareReference(data, key); at > 0 {
			return nil, &located{place: place{name, at}, code: swarm.FindingUnsetVariable,
				text: fmt.Sprintf("variable %s is not set; set it before this line, or put a value that contains $ in single quotes", key)}
		}
	}
	return vars, nil
}

func envError(name string, data []byte, err error) *located {
	at := place{file: name}
	if match := errorLine.FindStringSubmatch(err.Error()); match != nil {
		at.line, _ = strconv.Atoi(match[1])
	}
	if i := bytes.IndexByte(data, '$'); at.line == 0 && i >= 0 {
		at.line = line(data, i)
	}
	return &located{place: at, text: fmt.Sprintf("cannot be parsed as KEY=VALUE lines: %s", errorLine.ReplaceAllString(err.Error(), "line $1"))}
}

// parseRawEnv reads KEY=VALUE lines without quotes and variables (format:
// raw). A name alone takes its value from outer, if it has one.
func parseRawEnv(name string, data []byte, outer, _ interpolate.Lookup) (map[string]string, *located) {
	data, found := decode(name, data)
	if found != nil {
		return nil, found
	}
	vars := map[string]string{}
	number := 0
	for text := range strings.Lines(string(data)) {
		number++
		text = strings.TrimRight(text, "\r\n")
		if trimmed := strings.TrimSpace(text); trimmed == "" || strings.HasPrefix(trimmed, "#") {
			continue
		}
		key, value, ok := strings.Cut(text, "=")
		if key == "" || !ok && interpolate.Name(key) != key {
			return nil, &located{place: place{name, number}, text: "expected KEY=VALUE"}
		}
		if !ok {
			value, ok = outer(key)
		}
		if ok {
			vars[key] = value
		}
	}
	return vars, nil
}

// environment reads the files that variables of the whole stack come from:
// its folder's .env, then the project's own. Stored variables override the files, and
// Variables override both.
func (l *loading) environment(project Project) (map[string]string, error) {
	env := l.storedValues()
	maps.Copy(env, project.Variables)
	fromFiles := map[string]string{}
	for i, name := range append([]string{inside(project.Dir, ".env")}, project.EnvFiles...) {
		if tree := project.WorkTree; i == 0 && tree != nil && tree.SkipDotEnv {
			continue
		}
		data, err := l.text(place{file: name}, name)
		if i == 0 && l.noDotEnv(name, err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		vars, found := l.parseEnvFile(name, data, either(env), either(fromFiles))
		if found != nil {
			return nil, found
		}
		l.noteHidden(name, data, vars)
		maps.Copy(fromFiles, vars)
	}
	for key, value := range fromFiles {
		if _, ok := env[key]; !ok {
			env[key] = value
		}
	}
	l.called = env["COMPOSE_PROJECT_NAME"]
	env["COMPOSE_PROJECT_NAME"] = project.Name
	return env, nil
}

// noDotEnv reports whether reading an implicit .env failed because there is no such file. A directory of
// that name is usually a Python virtual environment.
func (l *loading) noDotEnv(name string, err error) bool {
	if err == nil || absent(err) {
		return err != nil
	}
	_, isDir, err := l.from.Resolve(name)
	return err == nil && isDir
}

// either looks names up in several maps, the first that has it.
func either(layers ...map[string]string) interpolate.Lookup {
	return func(name string) (string, bool) {
		for _, layer := range layers {
			if value, ok := layer[name]; ok {
				return value, true
			}
		}
		return "", false
	}
}

// absent reports whether err says that a path of the tree does not exist.
func absent(err error) bool {
	var refused *files.Refusal
	return errors.As(err, &refused) && refused.Absent
}
