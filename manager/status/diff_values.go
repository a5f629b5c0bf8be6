package status

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/gitswarm/gitswarm/swarm"
)

// values holds the flattened fields of a service, network or volume under keys such as "env.DEBUG".
type values map[string]value

type value struct {
	display     string // never empty
	fingerprint string // distinguishes redacted values that display the same
}

// notShown is the placeholder for file contents and passwords.
const notShown = "(not shown)"

// listKeyFields names the lists that a diff compares entry by entry. For each list, it gives the
// field that identifies an entry.
var listKeyFields = map[string]string{
	"mounts": "target", "files": "target", "networks": "network", "routes": "name", "dependsOn": "service", "ulimits": "name",
}

func namedValues[T swarm.Network | swarm.Volume](list []T) map[string]values {
	all := map[string]values{}
	for _, elem := range list {
		fields := fieldsOf(elem)
		name := fmt.Sprint(fields["name"])
		delete(fields, "name")
		all[name] = values{}
		all[name].addFields("", fields)
	}
	return all
}

func serviceValues(stack *swarm.Stack) map[string]values {
	all := map[string]values{}
	for _, service := range stack.Services {
		found := values{}
		found.addRedacted(service)
		found.addVisible(withoutSecrets(service))
		found.addEnvFingerprints(service)
		all[service.Name] = found
	}
	return all
}

// addRedacted adds the fields of a service that may contain secrets. A diff shows that such a field
// changed, but not its value.
func (v values) addRedacted(service swarm.Service) {
	for _, file := range service.Task.Files {
		if file.Target != "" {
			v[entryKey("files", file.Target)+".content"] = value{notShown, string(file.Content)}
			continue
		}
		secret := []any{cmp.Or(service.SealedRest, file.Content), service.Labels} // see withoutSecrets
		if backup := service.Backup; backup != nil {
			secret = append(secret, backup.Command, backup.Restore, backup.Verify.Command, backup.Verify.Query)
			if backup.Mask != nil {
				secret = append(secret, backup.Mask.Command)
			}
		}
		v["encrypted values"] = value{hidden, fmt.Sprintf("%q", secret)}
	}
	if service.Build != nil {
		for _, secret := range service.Build.Secrets {
			v[entryKey("build.secrets", secret.Target)] = value{notShown, string(secret.Content)}
		}
	}
	for _, mount := range service.Task.Mounts {
		if len(mount.Passwords) > 0 {
			v[entryKey("mounts", mount.Target)+".passwords"] = value{notShown, fmt.Sprintf("%q", []string(mount.Passwords))}
		}
	}
	for _, route := range service.Routes {
		if route.Sealed != "" {
			v[entryKey("routes", route.Name)+".steps"] = value{hidden, string(route.Sealed)}
		}
	}
}

// addVisible adds the fields of a service that are not secret. It skips source line numbers and
// derived fields, and shortens digests as Docker does.
func (v values) addVisible(service swarm.Service) {
	task := service.Task
	task.Manifest = task.Manifest[:min(len(task.Manifest), len("sha256:")+12)]
	task.Follows, task.ServiceLabels, task.HostAccess = nil, nil, swarm.HostAccess{}
	task.Files = slices.DeleteFunc(slices.Clone(task.Files), func(f swarm.File) bool { return f.Target == "" })
	for i := range task.Files {
		task.Files[i].Content = ""
	}
	task.Mounts = slices.Clone(task.Mounts)
	for i := range task.Mounts {
		task.Mounts[i].Passwords = nil
	}
	v.addFields("", fieldsOf(task))

	service.Routes = slices.Clone(service.Routes)
	for i := range service.Routes {
		service.Routes[i].Line, service.Routes[i].Sealed = 0, ""
	}
	if service.Build != nil {
		service.Build = new(*service.Build)
		service.Build.Secrets = nil
	}
	fields := fieldsOf(service)
	if labels, ok := fields["labels"]; ok { // avoid a clash with the container's labels
		v.add("deploy.labels", labels)
	}
	for _, name := range []string{"name", "task", "spec", "line", "image", "labels"} {
		delete(fields, name)
	}
	v.addFields("", fields)
}

func (v values) addFields(prefix string, fields map[string]any) {
	for name, field := range fields {
		v.add(prefix+printable(name), field)
	}
}

func (v values) add(key string, field any) {
	if fields, nested := field.(map[string]any); nested {
		v.addFields(key+".", fields)
		return
	}
	list, isList := field.([]any)
	if !isList || listKeyFields[key] == "" {
		v[key] = value{display: oneLine(field)}
		return
	}
	for _, elem := range list {
		entry, _ := elem.(map[string]any)
		name := fmt.Sprint(entry[listKeyFields[key]])
		delete(entry, listKeyFields[key])
		v[entryKey(key, name)] = value{display: oneLine(entry)}
	}
}

func entryKey(list, name string) string { return list + "[" + printable(name) + "]" }

// oneLine formats a field on one line: 3, web:1, ["sh", "-c"], {kind: volume, source: data}.
func oneLine(field any) string {
	var texts []string
	switch field := field.(type) {
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(field)) {
			texts = append(texts, printable(name)+": "+oneLine(field[name]))
		}
		return "{" + strings.Join(texts, ", ") + "}"
	case []any:
		for _, elem := range field {
			if str, ok := elem.(string); ok {
				texts = append(texts, strconv.Quote(str))
			} else {
				texts = append(texts, oneLine(elem))
			}
		}
		return "[" + strings.Join(texts, ", ") + "]"
	}
	return printable(fmt.Sprint(field))
}

// printable quotes text if it is empty, ambiguous, or contains unprintable characters such as
// terminal escape sequences.
func printable(text string) string {
	unprintable := strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) })
	if unprintable || text == "" || text[0] == '"' || text != strings.TrimSpace(text) {
		return strconv.Quote(text)
	}
	return text
}
