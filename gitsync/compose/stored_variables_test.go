package compose

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func loadStored(t *testing.T, stored map[string]StoredVariable, files map[string]string) (Loaded, error) {
	tree := treeOf("")
	for name, text := range files {
		tree.add("shop/"+name, []byte(text))
	}
	return Load(t.Context(), Limits{}, tree, Project{Name: "shop", Dir: "shop", Stored: stored, EnvLint: LintCommit})
}

func TestStoredVariablesActAsDotEnv(t *testing.T) {
	loaded, err := loadStored(t, map[string]StoredVariable{
		"PASSWORD": {Value: "a$b 'c'"}, "DB": {Value: "postgres"}, "LEVEL": {Value: "error"},
		"PORT": {"8080", true}, "TAG": {"1.2", true}, "DOMAIN": {"shop.example.org", true},
	}, map[string]string{"compose.yaml": `services:
  all: {image: postgres, env_file: .env}
  heir: {extends: some}
  none: {image: "web:$TAG", ports: ["$PORT:80"], secrets: [a], x-gitswarm: {http: {host: $DOMAIN, port: 80}}}
  some: {image: web, environment: [PASSWORD, "URL=db://$DB", MODE=error]}
secrets: {a: {environment: PASSWORD}}
`})
	if err != nil {
		t.Fatal(err)
	}
	all, none, some := loaded.Stack.Services[0], loaded.Stack.Services[2], loaded.Stack.Services[3]
	if want := map[string]string{"PASSWORD": "a$b 'c'", "URL": "db://postgres", "MODE": "error"}; !maps.Equal(some.Task.Env, want) ||
		len(all.Task.Env) != 6 || string(loaded.Contents["secret:a"]) != want["PASSWORD"] {
		t.Errorf("environments %v and %v, contents %q", some.Task.Env, all.Task.Env, loaded.Contents)
	}
	if none.Task.Image != "web:1.2" || none.Ports[0].Published != 8080 || !slices.Equal(loaded.Stack.Exposed, []string{"DOMAIN", "PORT", "TAG"}) {
		t.Errorf("service %+v, exposed %v", none, loaded.Stack.Exposed)
	}
	for _, service := range loaded.Stack.Services {
		if _, used := loaded.StoredIn(service.Name); used != (service.Name != "none") {
			t.Errorf("%s uses stored variables: %t", service.Name, used)
		}
		for name := range service.Task.Env {
			if secret := loaded.SecretEnv(service.Name, name); secret != (name != "MODE") {
				t.Errorf("%s of %s is secret: %t", name, service.Name, secret)
			}
		}
	}
	if text := "error: postgres:1.2 on shop.example.org:8080"; loaded.Hide(text) != text {
		t.Errorf("a message was garbled: %s", loaded.Hide(text))
	}
}

func TestNoKeyLeaksStoredValue(t *testing.T) {
	composeFiles := []string{
		"services: {web: {image: $S}}", "include: [$S]", "name: $S\nservices: {web: {image: web}}",
		"x-a: &a [$S]\nservices: {web: {image: web, cap_add: *a}}", "x-a: ${U:?$S}\nservices: {web: {image: web}}",
		"services: {a.environment: {image: web, user: $S}}", "services: {x-web: {image: web, user: $S}}",
		"services: {web: {image: web, secrets: [a]}}\nsecrets: {a: {environment: $S}}",
		"services: {web: {image: web, configs: [a]}}\nconfigs: {a: {content: '{{ $S }}', template_driver: golang}}",
		"services: {web: {image: web, volumes: ['a:/a']}}\nvolumes: {a: {driver_opts: {type: cifs, device: //a/b, o: 'password=$S'}}}",
		"services: {web: {image: web, volumes: ['a:/a']}}\nvolumes: {a: {driver_opts: {type: tmpfs, device: tmpfs, o: 'password=$S'}}}",
		"include: [part.yaml, {path: part.yaml, env_file: copy.env}]",
	}
	for _, key := range []string{
		"user: $S", "user: $DERIVED", "ports: [$S]", "cap_add: [x$S]", "env_file: $S", "env_file: fail.env", "label_file: copy.env",
		"env_file: own.env\n    environment: {OWN: x$S}", "env_file: copy.env", "build: {args: [S], dockerfile_inline: FROM a}",
		"environment: [$S]", "environment: [$S=1]", "environment: $S", "environment: ['${U:-=}$S']", "environment: {A: '{{.$S}}'}",
		"environment: {A: '${U:?$S}'}", "environment: [A=$S, A=$S]", "environment: {A: $DERIVED}", "environment: {S: }", "labels: [$S]",
		"healthcheck: {test: [$S]}", "healthcheck: {test: [CMD-SHELL, $S, b]}", "command: x \"$S", "command: x $S | y",
		"labels: {traefik.enable: 'true', traefik.http.routers.a.rule: $S}",
		"labels: [traefik.enable=true, 'traefik.http.routers.a.rule=Host(`a.b`)', traefik.http.routers.a.middlewares=m, traefik.http.middlewares.m.basicauth.users=$S]",
		"x-gitswarm: {http: {host: a.b, port: 80, auth: $S}}", "x-gitswarm: {http: {host: a.b, port: 80, auth: 'http://$S/'}}",
		"x-gitswarm: {http: {host: a.b, port: 80, headers: $S}}", "pre_start: [{command: [a], environment: {A: $S}}]",
	} {
		composeFiles = append(composeFiles, "services:\n  web:\n    image: web\n    "+key+"\n")
	}
	tree := treeOf("")
	var projects []Project
	for _, value := range []string{"Tr0ub/Horse7Staple", "tr0ub:horse7,staple Жираф", "staple"} {
		for _, text := range composeFiles {
			dir := fmt.Sprint("s", len(projects))
			for name, text := range map[string]string{
				"compose.yaml": text, ".env": "DERIVED=x${S}\n", "copy.env": "COPY=$S\n", "fail.env": "A=${U:?$S}\n", "own.env": "A=${U:?$OWN}\n",
				"part.yaml": "services: {web: {image: web, ports: ['${COPY:-80}']}}",
			} {
				tree.add(dir+"/"+name, []byte(text))
			}
			projects = append(projects, Project{Dir: dir, Stored: map[string]StoredVariable{"S": {Value: value}}})
		}
	}
	parts := regexp.MustCompile(`(?i).{0,80}(tr0ub|horse7|staple|жираф).{0,40}`)
	for i, result := range LoadAll(t.Context(), Limits{}, tree, projects) {
		shown := publicPart(result.Loaded)
		if refused, ok := errors.AsType[*Error](result.Err); ok {
			shown = fmt.Sprint(refused.Findings)
		} else if result.Err != nil {
			t.Fatal(result.Err)
		}
		if leak := parts.FindString(shown); leak != "" {
			t.Errorf("%s\nleaked: %s", composeFiles[i%len(composeFiles)], leak)
		}
	}
}

// publicPart formats a stack without the parts that managers are told to seal.
func publicPart(loaded Loaded) string {
	for i := range loaded.Stack.Services {
		service := &loaded.Stack.Services[i]
		task := &service.Task
		if _, sealed := loaded.StoredIn(service.Name); sealed {
			task.Command, task.Health, service.Routes = nil, nil, nil
			maps.DeleteFunc(task.Env, func(name, _ string) bool { return loaded.SecretEnv(service.Name, name) })
			for name := range task.Labels {
				task.Labels[name] = ""
			}
		}
	}
	return fmt.Sprint(loaded.Findings, loaded.Stack)
}

func TestMissingValuesNameTheImportCommand(t *testing.T) {
	for _, keys := range []string{"user: $A}}", "env_file: .env}}", "secrets: [a]}}\nsecrets: {a: {environment: A}}"} {
		_, err := loadStored(t, nil, map[string]string{"compose.yaml": "services: {web: {image: web, " + keys})
		if err == nil || !strings.Contains(err.Error(), "`gitswarm var import shop shop/.env`") {
			t.Errorf("%s: %v", keys, err)
		}
	}
}

func TestCommittedPasswordsAreReportedByName(t *testing.T) {
	loaded, err := loadStored(t, nil, map[string]string{"compose.yaml": "services: {web: {image: web}}", ".env": "TAG=a\nDB_PASSWORD=hunter2\n"})
	if text := fmt.Sprint(loaded.Findings); err != nil || !strings.Contains(text, "passwords (DB_PASSWORD)") || strings.Contains(text, "hunter2") {
		t.Errorf("findings %s, error %v", text, err)
	}
}

func TestOnlyEncryptedEnvironmentIsSecret(t *testing.T) {
	tree := withKey(t, treeOf(""), "key.txt")
	tree.add("shop/compose.yaml", []byte("services: {web: {image: web, env_file: [a.env, b.env], environment: {PLAIN: x}}}"))
	tree.add("shop/compose.override.yaml", ageEncrypt(t, tree.key, "services: {web: {environment: [INLINE=i1]}}"))
	tree.add("shop/a.env", ageEncrypt(t, tree.key, "FILE=f1\n"))
	tree.add("shop/b.env", []byte("COPY=x$FILE\nCOPY2=x$INLINE\nPLAIN2=y\n"))
	loaded, err := Load(t.Context(), Limits{}, tree, Project{Dir: "shop"})
	if err != nil {
		t.Fatal(err)
	}
	for name := range loaded.Stack.Services[0].Task.Env {
		if secret := loaded.SecretEnv("web", name); secret == strings.HasPrefix(name, "PLAIN") {
			t.Errorf("%s is secret: %t", name, secret)
		}
	}
}
