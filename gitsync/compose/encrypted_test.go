package compose

import (
	"bytes"
	"io"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/gitswarm/gitswarm/gitsync/sops"
	"github.com/gitswarm/gitswarm/swarm"
)

// sopsFixture reads a file produced by the real sops or age tool, or the matching key.
func sopsFixture(t *testing.T, name string) []byte {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("..", "sops", "testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// opener is an in-memory tree with a decryption key.
type opener struct {
	memory
	key sops.Key
}

func (o opener) Open(path string, data []byte) ([]byte, error) {
	opened, err := sops.Decrypt(path, data, o.key)
	if err != nil {
		return nil, &Unusable{Text: err.Error()}
	}
	return opened.Data, nil
}

func withKey(t *testing.T, tree memory, name string) opener {
	t.Helper()
	fields := strings.Fields(string(sopsFixture(t, name)))
	key, err := sops.ParseKey(fields[len(fields)-1])
	if err != nil {
		t.Fatal(err)
	}
	return opener{tree, key}
}

const encryptedRefsFile = "services: {web: {image: web, env_file: app.env, configs: [settings], secrets: [key], volumes: ['./conf:/conf:ro']}}\n" +
	"configs: {settings: {file: settings.yaml}, open: {file: open.txt}}\nsecrets: {key: {file: key.age}}\n"

func TestReferencedFilesAreDecrypted(t *testing.T) {
	tree := treeOf(encryptedRefsFile)
	for name, from := range map[string]string{"app.env": "app.env", "settings.yaml": "settings.yaml", "key.age": "armored.age", "conf/my.ini": "my.ini"} {
		tree.add("shop/"+name, sopsFixture(t, "encrypted/"+from))
	}
	tree.add("shop/open.txt", []byte("open"))
	tree.add("shop/conf/a", []byte("a"))
	loaded, err := Load(t.Context(), Limits{}, withKey(t, tree, "key.txt"), Project{Dir: "shop"})
	if err != nil {
		t.Fatal(err)
	}
	if decrypted, err := scanned(&loaded, tree); err != nil || len(decrypted) != 1 || decrypted[0].Target != "/conf/my.ini" {
		t.Errorf("decrypted in the directory: %+v, %v", decrypted, err)
	}
	if got := loaded.Stack.Services[0].Task.Env["PASSWORD"]; !loaded.Secret || !strings.HasPrefix(got, "p=a") {
		t.Errorf("PASSWORD = %q, Secret = %v; want the decrypted value, true", got, loaded.Secret)
	}
	for key, want := range map[string]string{"config:settings": "correct horse", "secret:key": "a\x00b", "repo:shop/conf/my.ini": "b#c"} {
		if got := string(loaded.Contents[key]); !strings.Contains(got, want) || !loaded.Encrypted[key] {
			t.Errorf("%s: %q, encrypted: %v", key, got, loaded.Encrypted[key])
		}
	}
	if loaded.Encrypted["repo:shop/conf/a"] {
		t.Error("plaintext file is marked as encrypted")
	}

	_, err = Load(t.Context(), Limits{}, withKey(t, tree, "stranger.txt"), Project{Dir: "shop"})
	if err == nil || !strings.Contains(err.Error(), "shop/app.env is encrypted by sops, but not for the cluster") {
		t.Errorf("Load with the wrong key: %v", err)
	}
}

func TestEncryptedComposeAndEnvFiles(t *testing.T) {
	tree := treeOf("services: {web: {image: web, command: 'run $USER'}}\n")
	tree.add("shop/.env", sopsFixture(t, "encrypted/app.env"))
	loaded, err := Load(t.Context(), Limits{}, withKey(t, tree, "key.txt"), Project{Dir: "shop"})
	if err != nil || !loaded.Secret || loaded.Stack.Services[0].Task.Command[1] != "ana" {
		t.Errorf("encrypted .env: got %+v, %v", loaded.Stack, err)
	}

	tree = treeOf("")
	tree.add("shop/compose.yaml", sopsFixture(t, "compose.yaml"))
	loaded, err = Load(t.Context(), Limits{}, withKey(t, tree, "key.txt"), Project{Dir: "shop"})
	if err != nil || !loaded.Secret || loaded.Stack.Services[0].Task.Env["PASSWORD"] != "hunter2" {
		t.Errorf("encrypted compose file: got %+v, %v", loaded.Stack, err)
	}
}

// Findings are stored in the cluster state, events and logs, so they must not contain secrets.
func TestFindingsRedactEncryptedValues(t *testing.T) {
	tree := treeOf("services: {web: {image: web, ports: ['${PASSWORD}:80']}}\n")
	tree.add("shop/.env", sopsFixture(t, "encrypted/app.env"))
	_, err := Load(t.Context(), Limits{}, withKey(t, tree, "key.txt"), Project{Dir: "shop"})
	if err == nil || strings.Contains(err.Error(), "p=a") || !strings.Contains(err.Error(), "(encrypted)") {
		t.Errorf("%v", err)
	}
}

// The text after a $ in a password is parsed as a variable name, and must not be reported.
func TestFindingsRedactPartialPasswords(t *testing.T) {
	tree := withKey(t, treeOf("services: {web: {image: web, env_file: app.env, label_file: labels}}\n"), "key.txt")
	for name, test := range map[string]struct{ text, want string }{
		"app.env":      {"PASSWORD=correct$horse", "shop/app.env:1: services.web.env_file: cannot be parsed as KEY=VALUE lines, or uses a variable that is not set; put values that contain $ in single quotes"},
		"labels":       {"password=correct$horse", "shop/labels:1: services.web.label_file: cannot be parsed"},
		".env":         {"PASSWORD=correct${horse", "shop/.env:1: cannot be parsed"},
		"compose.yaml": {"services:\n  web: {image: web, environment: {PASSWORD: correct$horse}}\n", "shop/compose.yaml:2: services.web.environment.PASSWORD: a variable is not set; use $$"},
	} {
		with := opener{maps.Clone(tree.memory), tree.key}
		for _, empty := range []string{"app.env", "labels"} {
			with.add("shop/"+empty, nil)
		}
		with.add("shop/"+name, ageEncrypt(t, tree.key, test.text))
		_, err := Load(t.Context(), Limits{}, with, Project{Dir: "shop"})
		if err == nil || strings.Contains(err.Error(), "horse") || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v, want %q", name, err, test.want)
		}
	}
}

func TestEncryptedConfigSupportsTemplates(t *testing.T) {
	tree := withKey(t, treeOf("services: {web: {image: web, configs: [site], secrets: [key]}}\n"+
		"configs: {site: {file: template.yaml, template_driver: golang}}\nsecrets: {key: {file: key.age}}\n"), "key.txt")
	tree.add("shop/template.yaml", sopsFixture(t, "template.yaml"))
	tree.add("shop/key.age", ageEncrypt(t, tree.key, "k"))
	loaded, err := Load(t.Context(), Limits{}, tree, Project{Dir: "shop"})
	if want := `url: 'it''s {{secret "key"}}'`; err != nil || !strings.HasPrefix(string(loaded.Contents["config:site"]), want) {
		t.Errorf("got %q, %v; want %q", loaded.Contents["config:site"], err, want)
	}
}

// ageEncrypt encrypts text as `age -r RECIPIENT` does.
func ageEncrypt(t *testing.T, key sops.Key, text string) []byte {
	t.Helper()
	var file bytes.Buffer
	recipient, err := age.ParseX25519Recipient(key.Recipient())
	if err != nil {
		t.Fatal(err)
	}
	into, err := age.Encrypt(&file, recipient)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(into, text); err != nil {
		t.Fatal(err)
	}
	if err := into.Close(); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

func TestValidateWorksWithoutKey(t *testing.T) {
	root := t.TempDir()
	write := func(name string, data []byte) {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, data, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	write("shop/compose.yaml", []byte("services: {web: {image: 'web:$USER', ports: ['${EMPTY}:80'], secrets: [key]}}\nsecrets: {key: {file: key.age}}\n"))
	write("shop/.env", sopsFixture(t, "encrypted/app.env"))
	write("shop/key.age", sopsFixture(t, "encrypted/armored.age"))
	report, err := Validate(t.Context(), Limits{}, FromDir(root), "")
	if err != nil {
		t.Fatal(err)
	}
	if report.Refused() {
		t.Errorf("refused:\n%s", report)
	}
	for _, want := range []string{"shop/.env is encrypted; the cluster decrypts it", "secrets.key.file: shop/key.age is encrypted"} {
		if !strings.Contains(report.String(), want) {
			t.Errorf("missing %q in\n%s", want, report)
		}
	}
}

// Errors that do not depend on an encrypted file must still be reported as errors.
func TestValidateWithoutKeyRejectsUnrelatedErrors(t *testing.T) {
	for text, refused := range map[string]bool{
		"services: {web: {image: web, env_file: app.env, prots: ['80:80']}}":            true,
		"services: {web: {image: web, env_file: app.env, prots: ['${USER}:80']}}":       true,
		"services: {web: {image: web, env_file: app.env}}\nmodels: {a: {model: $USER}}": true,
		"services:\n  web:\n    image: web:$USER\n    ports: ['80:80:80:80']":           true,
		"services:\n  web:\n    image: web:$USER\n   ports: []":                         true,
		"services:\n  web:\n    image: web:$USER\n    ports: ['$USER:80']":              false,
		"services: {web: {image: web, hostname: $NOBODY}}":                              true,
		"services: {web: {image: web}}\nnetworks: {default: {driver: $USER}}":           false,
		"services: {web: {image: web}}\nnetworks: {default: {driver: macvlan}}":         true,
		string(sopsFixture(t, "encrypted/armored.age")):                                 false,
		string(sopsFixture(t, "compose.yaml")):                                          false,
	} {
		tree := treeOf(text)
		for _, name := range []string{".env", "app.env"} {
			tree.add("shop/"+name, sopsFixture(t, "encrypted/app.env"))
		}
		report, err := Judge(t.Context(), Limits{}, tree, []Project{{Dir: "shop", Files: []string{"shop/compose.yaml"}}})
		if err != nil || report.Refused() != refused {
			t.Errorf("%s\nrefused %v, want %v, %v:\n%s", text, report.Refused(), refused, err, report)
		}
	}
}

func TestExternalSecretUsesClusterName(t *testing.T) {
	tree := treeOf("services: {web: {image: web, configs: [site], secrets: [key]}}\nconfigs: {site: {external: true, name: nginx.conf}}\nsecrets: {key: {external: true}}\n")
	loaded, err := Load(t.Context(), Limits{}, tree, Project{Dir: "shop"})
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []swarm.File{
		{Kind: swarm.FileSecret, Name: "external:key", Target: "/run/secrets/key", Content: "external:key"},
		{Kind: swarm.FileConfig, Name: "external:nginx.conf", Target: "/site", Content: "external:nginx.conf"},
	} {
		if got := loaded.Stack.Services[0].Task.Files[i]; got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}
