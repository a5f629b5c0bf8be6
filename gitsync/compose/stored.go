package compose

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/gitsync/compose/files"
	"github.com/gitswarm/gitswarm/swarm"
)

// stillEncrypted warns of a file that containers get as it is, which its program may want.
func stillEncrypted(result rendered, key string, head []byte) (warning swarm.Finding, is bool) {
	program := files.Cipher(head)
	if program == "" {
		return warning, false
	}
	warning = result.user(key)
	warning.Class = swarm.Warned
	warning.Text = notDecrypted(result.Paths[key], program)
	return warning, true
}

func notDecrypted(name, program string) string {
	return fmt.Sprintf("%s is encrypted by %s and is mounted without being decrypted; only SOPS and age files are decrypted (see `gitswarm secret recipient`)", name, program)
}

// stored adds to a rendered project what is wrong with the files that its
// containers would get from a folder. A commit's tree is asked for them when
// the stack is loaded, and may have to fetch them.
func stored(tree Tree, result rendered) rendered {
	from := files.Confine(tree)
	for _, key := range slices.Sorted(maps.Keys(result.Paths)) {
		name := result.Paths[key]
		head, err := from.Head(name)
		if err != nil {
			continue
		}
		found := result.user(key)
		if files.InLFS(head) {
			found.Class, found.Text = swarm.Warned, name+" is in Git LFS; its content is fetched from the git server when a commit is loaded, and was not validated"
			result.Findings = append(result.Findings, found)
		} else if problem := files.Filtered(head); problem != nil {
			found.Class, found.Text = swarm.Refused, name+" "+problem.Error()
			result.Findings = append(result.Findings, found)
		} else if warning, is := stillEncrypted(result, key, head); is {
			result.Findings = append(result.Findings, warning)
		}
	}
	return result
}

// user is the key of the compose files that wants a content, with its place.
func (r rendered) user(content string) swarm.Finding {
	kind, name, _ := strings.Cut(content, ":")
	if kind == pageKind {
		return r.pageUser(content)
	}
	rule := kind + "s." + name + ".file"
	if swarm.FileKind(kind) == swarm.FileRepo || swarm.FileKind(kind) == swarm.FileDirectory {
		for _, service := range r.Stack.Services {
			if slices.ContainsFunc(service.Task.Files, func(f swarm.File) bool { return string(f.Content) == content }) {
				rule = "services." + service.Name + ".volumes"
			}
		}
	}
	if at := slices.IndexFunc(r.Findings, func(f swarm.Finding) bool { return f.Rule == rule }); at >= 0 {
		return swarm.Finding{Rule: rule, File: r.Findings[at].File, Line: r.Findings[at].Line, Service: r.Findings[at].Service}
	}
	return swarm.Finding{Rule: rule, File: r.Paths[content]}
}
