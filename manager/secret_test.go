package manager

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/gitswarm/gitswarm/gitsync/sops"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/security/secretspec"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/manager/secrets"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// withSecrets gives the site a Keyholder that has the key for the test data of package sops.
func (s *site) withSecrets() *secrets.Keyholder {
	s.Helper()
	return s.withSecretProvider(nil)
}

// withSecretProvider is like withSecrets, with an external provider for secrets that are not set in
// the cluster.
func (s *site) withSecretProvider(provider secrets.Provider) *secrets.Keyholder {
	s.Helper()
	keyholder := secrets.New(secrets.Config{
		Store: s.config.Store, Blobs: s.config.Blobs, Commits: s.config.Syncer,
		Changed: func(ctx context.Context, of store.ExternalSecret, by string) error {
			return s.manager.SecretChanged(ctx, of, by)
		},
		Elsewhere: provider,
		Used:      func(ctx context.Context) ([]store.ExternalSecret, error) { return s.manager.ExternalSecrets(ctx) },
	})
	s.config.Secrets = keyholder
	s.lead()
	fields := strings.Fields(s.encrypted("key.txt"))
	key, err := sops.ParseKey(fields[len(fields)-1])
	must(s.T, err)
	s.propose(store.Command{PutAgeKey: &store.AgeKey{Recipient: key.Recipient(), Secret: key.Secret()}})
	return keyholder
}

func (s *site) encrypted(name string) string {
	s.Helper()
	data, err := os.ReadFile("../gitsync/sops/testdata/" + name)
	must(s.T, err)
	return string(data)
}

// spec returns the task spec of the stack's first service.
func (s *site) spec(record swarm.StackRecord) (spec swarm.TaskSpec) {
	s.Helper()
	stack, err := s.manager.content(s.Context(), record.Accepted.Content)
	must(s.T, err)
	data, err := s.config.Blobs.Get(s.Context(), stack.Services[0].Spec)
	must(s.T, err)
	must(s.T, codec.Decode(data, &spec))
	return spec
}

func TestDecryptedValuesAreStoredAsSecrets(t *testing.T) {
	s := newSite(t)
	s.withSecrets()
	s.image("1")
	s.push(map[string]string{
		"shop/compose.yaml":  web("1", "    env_file: app.env\n    configs: [settings]\nconfigs: {settings: {file: settings.yaml}}\n"),
		"shop/app.env":       s.encrypted("encrypted/app.env"),
		"shop/settings.yaml": s.encrypted("encrypted/settings.yaml"),
	})
	record := s.healthy("shop")

	for _, digest := range []swarm.Digest{record.Accepted.Content, s.config.Store.View().Tasks("shop")[0].Spec} {
		shown, err := s.config.Blobs.Get(t.Context(), digest)
		must(t, err)
		if strings.Contains(string(shown), "p=a") || strings.Contains(string(shown), "ana") {
			t.Errorf("blob %s contains a decrypted value: %q", digest, shown)
		}
	}
	spec := s.spec(record)
	part, ok := secretspec.Ref(&spec)
	if !ok || !strings.HasPrefix(string(part), "hmac-") {
		t.Fatalf("secret part = %q, want an hmac- digest", part)
	}
	secret, err := s.config.Blobs.Get(t.Context(), part)
	must(t, err)
	must(t, secretspec.Join(&spec, secret))
	if spec.Env["USER"] != "ana" {
		t.Errorf("container env = %v, want USER=ana", spec.Env)
	}
	for _, file := range spec.Files {
		if !strings.HasPrefix(string(file.Content), "hmac-") {
			t.Errorf("%s is not stored as a secret: %s", file.Name, file.Content)
		}
	}
}

// Secret values also appear in a route's request header, a backup command and a label.
func TestSecretsOutsideTaskSpecAreHidden(t *testing.T) {
	s := newSite(t)
	keyholder := s.withSecrets()
	s.image("1")
	keys, err := keyholder.Recipients(t.Context(), "")
	must(t, err)
	s.push(map[string]string{"shop/.env": encryptFor(t, keys[0].Recipient, "PASSWORD=correct-horse\n"), "shop/compose.yaml": `services:
  web:
    image: REGISTRY/web:1
    volumes: ["data:/data"]
    deploy: {update_config: {monitor: 0s}, labels: {token: "${PASSWORD}"}}
    x-gitswarm:
      backup: {command: "dump -p${PASSWORD}", restore: "load -p${PASSWORD}"}
      http: {host: shop.example.org, port: 80, headers: {request: {Authorization: "${PASSWORD}"}}}
volumes: {data: {}}
`})
	s.until("the stack is accepted", func(v *store.View) bool {
		record, _ := v.Stack("shop")
		return record.Accepted.Content != ""
	})
	record := s.record("shop")
	stack, err := s.manager.content(t.Context(), record.Accepted.Content)
	must(t, err)
	for _, inspected := range []status.Inspection{status.Snapshot{}.InspectStack(record, stack), status.Snapshot{}.InspectService(record, stack, "web")} {
		if shown := fmt.Sprint(inspected.Content); strings.Contains(shown, "correct-horse") || !strings.Contains(shown, "token:(encrypted)") {
			t.Errorf("inspect output = %s, want the secret hidden", shown)
		}
	}
	if stack.Services[0].Backup.Command[1] != "-pcorrect-horse" {
		t.Errorf("backup command = %q", stack.Services[0].Backup.Command)
	}

	route := stack.Services[0].Routes[0]
	if route.Sealed == "" || len(route.Steps) > 0 {
		t.Fatalf("route = %+v, want its middleware sealed", route)
	}
	live, err := s.manager.liveBlobs(t.Context(), s.config.Store.View())
	must(t, err)
	secret, err := s.config.Blobs.Get(t.Context(), route.Sealed)
	must(t, err)
	must(t, secretspec.JoinRoute(&route, secret))
	if !live[route.Sealed] || !slices.ContainsFunc(route.Steps, func(step swarm.RouteStep) bool {
		return step.Headers != nil && step.Headers.Request["Authorization"] == "correct-horse"
	}) {
		t.Errorf("unsealed middleware = %+v, blob live = %t", route.Steps, live[route.Sealed])
	}
}

func TestSharePasswordIsStoredAsSecret(t *testing.T) {
	s := newSite(t)
	s.image("1")
	_, err := s.manager.CreateVolume(t.Context(), "photos", "", map[string]string{"type": "cifs", "o": "username=ann,password=hunter2", "device": "//nas/photos"}, "ana")
	must(t, err)
	s.push(map[string]string{"shop/compose.yaml": web("1", "    volumes: ['photos:/photos']\nvolumes: {photos: {external: true}}\n")})
	record := s.healthy("shop")

	for _, digest := range []swarm.Digest{record.Accepted.Content, s.config.Store.View().Tasks("shop")[0].Spec} {
		shown, err := s.config.Blobs.Get(t.Context(), digest)
		must(t, err)
		if strings.Contains(string(shown), "hunter2") {
			t.Errorf("blob %s contains the password: %q", digest, shown)
		}
	}
	spec := s.spec(record)
	part, _ := secretspec.Ref(&spec)
	secret, err := s.config.Blobs.Get(t.Context(), part)
	must(t, err)
	must(t, secretspec.Join(&spec, secret))
	if !slices.Contains(spec.Mounts[0].Passwords, "password=hunter2") {
		t.Errorf("mount passwords = %q", []string(spec.Mounts[0].Passwords))
	}
}

func TestUndecryptableFileKeepsRunningRevision(t *testing.T) {
	s := newSite(t)
	s.withSecrets()
	s.image("1")
	const secret = "    secrets: [key]\nsecrets: {key: {file: key.yaml}}\n"
	s.push(map[string]string{"shop/compose.yaml": web("1", secret), "shop/key.yaml": s.encrypted("encrypted/settings.yaml")})
	before := s.healthy("shop")
	s.push(map[string]string{"shop/key.yaml": s.encrypted("pgp.yaml")})
	s.until("the problem is reported", func(v *store.View) bool {
		record, _ := v.Stack("shop")
		return record.Problem != nil && strings.Contains(record.Problem.Text, "is encrypted by sops only for PGP and AWS KMS; add the output of `gitswarm secret recipient` to .sops.yaml")
	})
	if now := s.record("shop"); now.Accepted != before.Accepted || now.Healthy != before.Healthy {
		t.Errorf("accepted revision changed to %+v", now.Accepted)
	}
}

func TestRotationReplacesOnlyAffectedServices(t *testing.T) {
	s := newSite(t)
	s.withSecrets()
	s.image("1")
	file := "secrets: {key: {file: key.yaml}}\nservices:\n"
	for i := range 40 {
		file += fmt.Sprintf("  s%d: {image: 'REGISTRY/web:1', deploy: {update_config: {monitor: 0s}}%s}\n", i, map[bool]string{true: ", secrets: [key]"}[i%20 == 7])
	}
	s.push(map[string]string{"shop/compose.yaml": file, "shop/key.yaml": s.encrypted("encrypted/settings.yaml")})
	s.healthy("shop")
	before := make(map[swarm.TaskID]bool)
	for _, task := range s.config.Store.View().Tasks("shop") {
		before[task.ID] = true
	}

	s.push(map[string]string{"shop/key.yaml": s.encrypted("encrypted/regex.yaml")})
	s.synced()
	s.healthy("shop")
	var replaced []swarm.ServiceID
	for _, task := range s.config.Store.View().Tasks("shop") {
		if !before[task.ID] {
			replaced = append(replaced, task.Service)
		}
	}
	slices.Sort(replaced)
	if !slices.Equal(replaced, []swarm.ServiceID{"shop/s27", "shop/s7"}) {
		t.Errorf("rotation replaced the tasks of %v, want shop/s27 and shop/s7", replaced)
	}
}

func TestExternalSecretIsAwaitedAndRotated(t *testing.T) {
	s := newSite(t)
	keyholder := s.withSecrets()
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("1", "    secrets: [token]\nsecrets: {token: {external: true}}\n"), "blog/compose.yaml": web("1", "")})
	blog := s.healthy("blog")
	s.until("shop waits", func(v *store.View) bool {
		record, _ := v.Stack("shop")
		return record.Problem != nil && record.Problem.Kind == swarm.ProblemWaiting && strings.Contains(record.Problem.Text, "provide secret token to service web: not set; run `gitswarm secret set token < FILE`")
	})

	must(t, keyholder.SetSecret(t.Context(), swarm.FileSecret, "token", []byte("one"), "ana"))
	first := s.healthy("shop")
	must(t, keyholder.SetSecret(t.Context(), swarm.FileSecret, "token", []byte("two"), "ana"))
	s.until("shop has the new content", func(v *store.View) bool {
		record, _ := v.Stack("shop")
		return record.Accepted.Content != first.Accepted.Content
	})
	second := s.healthy("shop")
	content, err := s.config.Blobs.Get(t.Context(), s.spec(second).Files[0].Content)
	if err != nil || string(content) != "two" {
		t.Errorf("secret = %q, %v; want two", content, err)
	}
	s.push(map[string]string{"shop/README": "nothing new"})
	s.synced()
	if now := s.healthy("shop"); now.Accepted.Content != second.Accepted.Content {
		t.Error("the next commit changed the stack again")
	}
	if s.record("blog").Accepted != blog.Accepted {
		t.Error("a stack without the secret was changed")
	}
}

func TestOldKeyIsRetainedWhileInUse(t *testing.T) {
	s := newSite(t)
	keyholder := s.withSecrets()
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("1", ""), "shop/app.env": s.encrypted("encrypted/app.env")})
	s.healthy("shop")
	keys, err := keyholder.RotateRecipient(t.Context(), "", "ana")
	must(t, err)
	if len(keys) != 2 || len(keys[0].Files) != 0 || len(keys[1].Files) != 1 || !strings.HasSuffix(keys[1].Files[0], ":shop/app.env") {
		t.Errorf("RotateRecipient = %+v", keys)
	}
	must(t, keyholder.Tidy(t.Context()))
	if left := s.config.Store.View().AgeKeys(); len(left) != 2 || left[0].Recipient != keys[0].Recipient {
		t.Errorf("%d keys left, want 2 with the newest first", len(left))
	}
}

func encryptFor(t *testing.T, key, text string) string {
	t.Helper()
	recipient, err := age.ParseX25519Recipient(key)
	must(t, err)
	var file bytes.Buffer
	writer, err := age.Encrypt(&file, recipient)
	must(t, err)
	_, err = writer.Write([]byte(text))
	must(t, err)
	must(t, writer.Close())
	return file.String()
}

func TestEnvironmentKeyIsScopedToEnvironment(t *testing.T) {
	s := newSite(t)
	keyholder := s.withSecrets()
	_, err := keyholder.Recipients(t.Context(), "production")
	if err == nil || !strings.Contains(err.Error(), "no source has environment production") {
		t.Errorf("unknown environment: got %v, want an error", err)
	}
	s.propose(store.Command{PutSource: &swarm.Source{ID: "src-production", URL: s.repo, Environment: "production"}})
	keys, err := keyholder.Recipients(t.Context(), "production")
	must(t, err)
	file := encryptFor(t, keys[0].Recipient, "only in production")

	plaintext, err := keyholder.Open(t.Context(), secrets.Keyring{Environment: "production"}, "password.age", []byte(file))
	must(t, err)
	if string(plaintext) != "only in production" {
		t.Errorf("plaintext = %q", plaintext)
	}
	for _, other := range []string{"", "staging"} {
		if plaintext, err := keyholder.Open(t.Context(), secrets.Keyring{Environment: other}, "password.age", []byte(file)); err == nil {
			t.Errorf("environment %q decrypted the file: %q", other, plaintext)
		}
	}
	if common, err := keyholder.Recipients(t.Context(), ""); err != nil || len(common) != 1 || common[0].Recipient == keys[0].Recipient {
		t.Errorf("cluster keys = %+v, %v", common, err)
	}
}

func TestSecretCommandProvidesAndRotatesSecret(t *testing.T) {
	s := newSite(t)
	dir := t.TempDir()
	command, err := secrets.ParseCommand("cat " + dir + "/{kind}-{name}")
	must(t, err)
	keyholder := s.withSecretProvider(command)
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("1", "    secrets: [password]\nsecrets: {password: {external: true}}\n")})
	s.until("the stack waits and reports the command's error", func(*store.View) bool {
		problem := s.record("shop").Problem
		return problem != nil && strings.Contains(problem.Text, "No such file")
	})
	must(t, os.WriteFile(dir+"/secret-password", []byte("first\n"), 0o600))
	must(t, s.manager.SecretChanged(t.Context(), store.ExternalSecret{}, ""))
	s.healthy("shop")
	before := s.spec(s.record("shop")).Files[0].Content
	if content, err := s.config.Blobs.Get(t.Context(), before); err != nil || string(content) != "first" {
		t.Errorf("secret = %q, %v; want first", content, err)
	}

	if changed, err := keyholder.RefreshSecrets(t.Context(), "ana"); len(changed) > 0 || err != nil {
		t.Errorf("RefreshSecrets without a change = %v, %v", changed, err)
	}
	must(t, os.WriteFile(dir+"/secret-password", []byte("second\n"), 0o600))
	if changed, err := keyholder.RefreshSecrets(t.Context(), "ana"); len(changed) != 1 || err != nil {
		t.Errorf("RefreshSecrets after a change = %v, %v", changed, err)
	}
	if after := s.spec(s.record("shop")).Files[0].Content; after == before {
		t.Error("the service still has the old secret")
	}
}

func TestSecretCommandErrors(t *testing.T) {
	for text, want := range map[string]string{
		"vault kv get secret": "must contain {name}",
		`vault "{name}`:       "unterminated quote",
	} {
		if _, err := secrets.ParseCommand(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", text, err)
		}
	}
	for text, want := range map[string]string{
		"sh -c 'echo sealed >&2; exit 2' {name}":  "exit status 2: sealed",
		"sh -c echo {name}":                       "printed nothing",
		`sh -c 'printf " \r\n\n"' {name}`:         "printed nothing",
		"true {name}":                             "printed nothing",
		"sh -c 'head -c 600000 /dev/zero' {name}": "more than the limit of 512000 bytes",
		"/nowhere/vault {name}":                   "no such file",
	} {
		command, err := secrets.ParseCommand(text)
		must(t, err)
		if _, err := command.Read(t.Context(), swarm.FileSecret, "password"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", text, err)
		}
	}
}

// The planned directory uses a value from an encrypted file in an image reference.
func TestPlanDoesNotLeakEncryptedValues(t *testing.T) {
	s := newSite(t)
	keyholder := s.withSecrets()
	s.image("1")
	keys, err := keyholder.Recipients(t.Context(), "")
	must(t, err)
	variables := encryptFor(t, keys[0].Recipient, "PASSWORD=correct-horse\n")
	s.push(map[string]string{"shop/compose.yaml": web("1", ""), "shop/.env": variables})
	s.healthy("shop")
	broken := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer broken.Close()
	for _, image := range []string{broken.Listener.Addr().String() + "/${PASSWORD}/web:1", s.registry + "/web:${PASSWORD}", s.registry + "/${PASSWORD}:1"} {
		dir := t.TempDir()
		must(t, os.Mkdir(dir+"/shop", 0o755))
		must(t, os.WriteFile(dir+"/shop/.env", []byte(variables), 0o600))
		must(t, os.WriteFile(dir+"/shop/compose.yaml", []byte("services: {web: {image: '"+image+"', labels: {a: '${PASSWORD}'}}}\n"), 0o600))
		result, err := s.manager.Plan(t.Context(), control.PlanRequest{Source: s.source, Dir: dir})
		must(t, err)
		if output := fmt.Sprintf("%+v %+v", result, result.Stacks[0].Problem); strings.Contains(output, "correct-horse") {
			t.Errorf("%s: plan leaks the secret: %s", image, output)
		}
	}
}

// timeoutProvider is a secret provider that always times out.
type timeoutProvider struct{ calls int }

func (a *timeoutProvider) Read(context.Context, swarm.FileKind, string) ([]byte, error) {
	a.calls++
	return nil, context.DeadlineExceeded
}

func TestProviderTimeoutIsCached(t *testing.T) {
	s := newSite(t)
	store := &timeoutProvider{}
	keyholder := s.withSecretProvider(store)
	for _, name := range []string{"one", "two", "three"} {
		if _, err := keyholder.External(t.Context(), swarm.FileSecret, name); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if store.calls != 1 {
		t.Errorf("provider was called %d times, want 1", store.calls)
	}
}
