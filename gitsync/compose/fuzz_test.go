package compose

import (
	"encoding/json"
	"os"
	"path"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"text/template"
	"unicode/utf8"

	"github.com/compose-spec/compose-go/v2/types"
	"golang.org/x/tools/txtar"

	"github.com/gitswarm/gitswarm/gitsync/compose/files"
	"github.com/gitswarm/gitswarm/gitsync/compose/keys"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/swarm"
)

// FuzzLoad renders any compose file with any files beside it, in this process:
// it never panics, never reads the machine, and what it accepts can be stored.
func FuzzLoad(f *testing.F) {
	stories, _ := filepath.Glob("testdata/*.txtar")
	for _, name := range stories {
		archive, err := txtar.ParseFile(name)
		if err != nil {
			f.Fatal(err)
		}
		var seed strings.Builder
		for _, file := range archive.Files {
			if strings.HasSuffix(file.Name, "shop/compose.yaml") {
				seed.Write(file.Data)
			}
		}
		f.Add(seed.String(), "A=1\n", "services: {base: {image: base}}\n")
	}
	for _, attack := range hostile() {
		if len(attack.files) < 10_000 {
			f.Add(attack.files, "", "")
		}
	}
	f.Fuzz(func(t *testing.T, text, env, base string) {
		tree := memory{}
		tree.add("shop/compose.yaml", []byte(text))
		tree.add("shop/.env", []byte(env))
		tree.add("shop/base.yaml", []byte(base))
		tree.add("base.yaml", []byte(base))
		scratch := t.TempDir()
		result, err := renderInProcess(t.Context(), scratch, files.Confine(tree), Project{Dir: "shop"})
		if err != nil {
			t.Fatalf("%v", err)
		}
		for _, finding := range result.Findings {
			if strings.Contains(finding.Text, "please report") {
				t.Errorf("%s", FindingText(finding))
			}
			if finding.File == "" {
				t.Errorf("names no file: %+v", finding)
			}
		}
		if result.refused() {
			return
		}
		if len(result.Stack.Services) == 0 || result.Stack.Name == "" {
			t.Errorf("accepted a stack without services or name: %+v", result.Stack)
		}
		data, err := codec.Encode(result.Stack)
		if err != nil {
			t.Fatal(err)
		}
		var again swarm.Stack
		if err := codec.DecodeStrict(data, &again); err != nil {
			t.Fatal(err)
		}
		if left, _ := os.ReadDir(scratch); len(left) > 0 {
			t.Errorf("wrote beside its folder: %v", left)
		}
	})
}

// FuzzClassify classes the keys of any YAML: each key of a service has a
// class, and places are within the file.
func FuzzClassify(f *testing.F) {
	for _, attack := range hostile() {
		if len(attack.files) < 10_000 {
			f.Add(attack.files)
		}
	}
	f.Add("services:\n  web: &a\n    image: x\n    x-a: {b: c}\n    deploy: {<<: {replicas: 1}}\n  b: *a\n")
	table := keys.Of(Table())
	f.Fuzz(func(t *testing.T, text string) {
		doc, found := parse("compose.yaml", []byte(text))
		if found != nil {
			if decoded, problem := decode("compose.yaml", []byte(text)); problem == nil {
				text = string(decoded)
			}
			breaks := 2
			for _, r := range text {
				if strings.ContainsRune("\n\r\u0085\u2028\u2029", r) { // YAML 1.1, section 5.4
					breaks++
				}
			}
			if found.line < 1 || found.line > breaks {
				t.Errorf("line %d: %s", found.line, found.text)
			}
			return
		}
		doc.env = func(name string) (string, bool) { return "a", name == "A" }
		classes := &classification{rules: table, places: map[string]place{}}
		classes.add(doc)
		if len(classes.findings) < len(pairs(doc.top)) {
			t.Errorf("%d keys at the top, %d findings", len(pairs(doc.top)), len(classes.findings))
		}
		for _, finding := range classes.findings {
			if finding.Class == "" || finding.Line < 1 {
				t.Errorf("no class or line: %+v", finding)
			}
		}
	})
}

// notForPeople is in what programs say, and in answers to files that take too long.
var notForPeople = regexp.MustCompile(goWords.String() + `|time\.Time|no such file or directory|invalid compose project|takes (more|longer) than|the loader failed`)

// FuzzMountOptions mounts any text of volumes: and of tmpfs: each of its options has an
// effect, is warned about, or is refused by name.
func FuzzMountOptions(f *testing.F) {
	for _, seed := range []string{
		"data:/data", "data:/data:ro,nocopy", "/srv:/srv:rslave,rw", "./conf:/conf:z", "/a", "data:/a:b:ro", `C:\x:/y`, "~/x:/y", "data:/data:rw,ro,cached", "x/:/y:nocopy", ":/a:", "data:/a:,",
	} {
		f.Add(seed, "/tmp:size=64m,mode=755,exec")
	}
	for _, seed := range []string{"/tmp", "/tmp:", "/run:ro,rw", "/run:exec,noexec,noexec=1", "/run:size=10%,uid", "/run:uid=1000,gid=x,mode=01777", "/a:size=,size=1k,nr_inodes=5k", "/a:size=H4,mode=9,ro=1", "a:b"} {
		f.Add("data:/data", seed)
	}
	table := keys.Of(Table())
	f.Fuzz(func(t *testing.T, volume, tmpfs string) {
		if !utf8.ValidString(volume + tmpfs) {
			return // JSON, which is written below, has no such text
		}
		quote := func(text string) string {
			data, err := json.Marshal(strings.ReplaceAll(text, "$", "$$"))
			if err != nil {
				t.Fatal(err)
			}
			return string(data)
		}
		tree := treeOf("services: {web: {image: web, volumes: [" + quote(volume) + "], tmpfs: [" + quote(tmpfs) + "]}}\nvolumes: {data: {}}\n-- conf/a --\na\n")
		scratch := t.TempDir()
		result, err := render(t.Context(), table, files.Confine(tree), Project{Dir: "shop"}, scratch)
		if err != nil {
			t.Fatal(err)
		}
		said := ""
		for _, f := range result.Findings {
			if f.Class != swarm.Honoured {
				said += FindingText(f) + "\n"
			}
			if f.Class == swarm.Refused && (f.Line != 1 || notForPeople.MatchString(f.Text)) {
				t.Errorf("volumes %q, tmpfs %q: %s", volume, tmpfs, FindingText(f))
			}
		}
		again, err := render(t.Context(), table, files.Confine(tree), Project{Dir: "shop"}, scratch)
		if err != nil || !reflect.DeepEqual(again, result) {
			t.Errorf("volumes %q, tmpfs %q give\n%+v\nand\n%+v, %v", volume, tmpfs, result, again, err)
		}
		if result.refused() {
			return
		}

		task := result.Stack.Services[0].Task
		target, options, _ := strings.Cut(tmpfs, ":")
		at := slices.IndexFunc(task.Mounts, func(m swarm.Mount) bool { return m.Kind == swarm.MountTmpfs && m.Target == path.Clean(target) })
		if at < 0 {
			t.Fatalf("tmpfs %q is lost: %+v", tmpfs, task.Mounts)
		}
		checkTmpfs(t, task.Mounts[at], options)

		if parts := strings.Split(volume, ":"); len(parts) > 2 {
			var mount swarm.Mount
			if at := slices.IndexFunc(task.Mounts, func(m swarm.Mount) bool { return m.Kind != swarm.MountTmpfs }); at >= 0 {
				mount = task.Mounts[at]
			}
			for option := range strings.SplitSeq(parts[len(parts)-1], ",") {
				switch {
				case option == "ro" || option == "rw": // the last one counts
				case option == "nocopy" && mount.NoCopy, option == mount.Propagation:
				case !strings.Contains(said, option) && !strings.Contains(said, "propagation"):
					t.Errorf("%q: option %q is lost: %+v, %s", volume, option, mount, said)
				}
			}
		}
	})
}

// checkTmpfs finds what each option has become. Of two that say the opposite, the last counts.
func checkTmpfs(t *testing.T, mount swarm.Mount, options string) {
	t.Helper()
	last := map[string]string{}
	for option := range strings.SplitSeq(options, ",") {
		if option == "" {
			continue
		}
		name, _, _ := strings.Cut(option, "=")
		if name == "rw" {
			name = "ro"
		}
		last[strings.TrimPrefix(name, "no")] = option
	}
	for name, option := range last {
		has := slices.Contains(mount.Options, option)
		switch name {
		case "ro":
			has = mount.ReadOnly == (option == "ro")
		case "size":
			has = mount.Size > 0 || strings.Trim(option, "size=0bkmgt") == ""
		case "mode":
			mode, err := strconv.ParseUint(strings.TrimPrefix(option, "mode="), 8, 12)
			has = err == nil && uint64(mount.Mode) == mode
		}
		if !has {
			t.Errorf("tmpfs option %q of %q is lost: %+v", option, options, mount)
		}
	}
}

// FuzzTemplates fills in any text as Go's templates do, which Docker Swarm uses, unless it is
// refused: in what a spec has for one task, and in configs and secrets.
func FuzzTemplates(f *testing.F) {
	for _, seed := range []string{
		"{{ .Service.Name }}-{{.Task.Slot}}", `{{ index .Service.Labels "com.docker.stack.namespace"}}`, "{{.Service.Labels.tier}}", `{{range service "db"}}{{.Address}}{{end}}`,
		`{{if eq .Task.Slot "1"}}first{{end}}`, "{{.Node.Labels.zone}}", "{{.Node.Hostname}", "{{{.Node.ID}}}", "a {{- .Node.Platform.OS -}} b", "{{/* a */}}", `{{secret "key"}} {{config "app"}} {{env "A"}}`,
		"{{secret `key`}}", `{{env "A\x41"}}`, "{{ .Task.ID\n}}", "{{.Task.Name}}{{", `{{"{{.Task.ID}}"}}`, "{{$}}", "\n {{- env \"A\" -}} \n{{- .Node.ID}}",
	} {
		f.Add(seed, "front")
	}
	values := swarm.TemplateValues{Task: "shop/web.3.k3x9q2", Slot: 3, Node: "n7", Hostname: "east", OS: "linux", Arch: "amd64"}
	named := func(kind, name string) (string, bool) { return kind + " " + name, true }
	f.Fuzz(func(t *testing.T, text, tier string) {
		if strings.Contains(tier, "{{") || !utf8.ValidString(text) {
			return // a label that is a template itself is filled in, too
		}
		labels := map[string]string{"tier": tier}
		filled := func(functions template.FuncMap) (string, bool) {
			parsed, err := template.New("").Funcs(functions).Option("missingkey=zero").Parse(text)
			if err != nil {
				return "", false
			}
			var fields struct { // as SwarmKit's template.Context
				Service struct {
					ID, Name string
					Labels   map[string]string
				}
				Node struct {
					ID, Hostname string
					Platform     struct{ Architecture, OS string }
				}
				Task struct{ ID, Name, Slot string }
			}
			fields.Service.ID, fields.Service.Name = "shop_web", "shop_web"
			fields.Service.Labels = map[string]string{"tier": tier, "com.docker.stack.namespace": "shop", "com.docker.stack.image": ""}
			fields.Node.ID, fields.Node.Hostname, fields.Node.Platform.OS, fields.Node.Platform.Architecture = "n7", "east", "linux", "x86_64"
			fields.Task.ID, fields.Task.Name, fields.Task.Slot = "shop-web-3-k3x9q2", "shop_web.3.k3x9q2", "3"
			var out strings.Builder
			err = parsed.Execute(&out, fields)
			return out.String(), err == nil
		}

		c := &conversion{loading: &loading{project: Project{Name: "shop"}, classes: &classification{places: map[string]place{}}}}
		task := swarm.TaskSpec{Env: map[string]string{"A": text}, Mounts: []swarm.Mount{{Subpath: text}}}
		c.templates(&task, types.ServiceConfig{Name: "web", Deploy: &types.DeployConfig{Labels: labels}})
		others := strings.Contains(swarm.TemplatePattern.ReplaceAllString(text, ""), "{{") // those of other programs stay
		want, valid := filled(nil)
		if got := task.For(values).Env["A"]; len(c.problems) == 0 && !others && valid && got != want {
			t.Errorf("%q became %q in a variable, and is %q to Docker", text, got, want)
		}
		if len(c.problems) == 0 && swarm.TemplatePattern.MatchString(task.For(values).Env["A"]) {
			t.Errorf("%q became %q, which has a template", text, task.For(values).Env["A"])
		}

		values.Labels = map[string]string{"tier": tier, "com.docker.stack.image": ""}
		content, err := values.FillFile([]byte(text), named)
		if want, valid := filled(template.FuncMap{
			"secret": func(name string) string { return "secret " + name }, "config": func(name string) string { return "config " + name }, "env": func(name string) string { return "env " + name },
		}); err == nil && valid && string(content) != want {
			t.Errorf("%q became %q in a config, and is %q to Docker", text, content, want)
		}
	})
}
