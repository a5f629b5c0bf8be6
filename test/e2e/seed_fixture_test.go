package e2e

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

const (
	planted       = 10_000
	plantedDomain = "@planted.example" // appears in no file of the repository, and in no command line
	maskSQL       = "UPDATE customers SET email = 'customer' || id || '@masked.example';\n"
	maskedBackup  = "{type: postgres, mask: mask.sql}"
	previewsData  = "previews: {host: \"{name}.{host}\", data: production}\n"
)

// plantedShopFile is a stack whose application connects with a generated password. Its migration logs how many
// customers it finds, and one of them.
const plantedShopFile = `x-gitswarm: {generate: {DB_PASSWORD: {}}}
services:
  db:
    image: REGISTRY/postgres:debian
    environment: {POSTGRES_USER: shop, POSTGRES_PASSWORD: "${DB_PASSWORD}"}
    volumes: ["data:/var/lib/postgresql/data"]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 5s, start_interval: 300ms, start_period: 120s}
    deploy: {update_config: {monitor: 0s}}
    x-gitswarm:
      backup: BACKUP
  web:
    image: REGISTRY/postgres:debian
    init: true
    stop_signal: SIGTERM
    entrypoint: [sh, -ec]
    command: [exec busybox httpd -f -p 80 -h /etc]
    environment: {PGHOST: db, PGUSER: shop, PGPASSWORD: "${DB_PASSWORD}"}
    depends_on: {db: {condition: service_healthy}}
    deploy: {update_config: {monitor: 0s}}
    pre_start:
      - command: ['psql -qc "CREATE TABLE IF NOT EXISTS customers (id serial, email text)"']
      - command: ['psql -Atc "SELECT ''found '' || count(*), min(email) FROM customers"']
volumes:
  data:
`

// shopFiles returns a repository that seeds its previews, with the given `backup:` of the database.
func shopFiles(backup string) map[string]string {
	return map[string]string{
		"gitswarm.yaml":     previewsData,
		"shop/compose.yaml": strings.Replace(plantedShopFile, "BACKUP", backup, 1),
		"shop/mask.sql":     maskSQL,
	}
}

// A plantedShop is a node that runs plantedShopFile, with addresses in production that no other environment may have.
type plantedShop struct {
	t        *testing.T
	cli      runner
	repo     *lab.Repo
	registry string
	dir      string    // has the node's data directory, "data"
	host     *lab.Host // if the node is one, its log is in dir too
}

type runner interface {
	RunWith(ctx context.Context, input io.Reader, args ...string) (output string, exit int)
}

// newPlantedShop deploys the files on a host of its own, after prepare, and plants the addresses.
func newPlantedShop(t *testing.T, files map[string]string, prepare ...func(*lab.Host) error) *plantedShop {
	t.Helper()
	onMachine.take(t)
	c := ownCluster(t, 1)
	h := c.Hosts[0]
	for _, step := range prepare {
		must(t, step(h))
	}
	must(t, c.PushSoftware(t.Context(), "postgres"))
	must(t, c.startWith(1))
	s := &plantedShop{t: t, cli: h, repo: c.repo, registry: c.Registry, dir: h.Dir, host: h}
	s.deploy(files)
	s.plant()
	return s
}

func (s *plantedShop) try(args ...string) (output string, exit int) {
	output, exit = s.cli.RunWith(s.t.Context(), nil, args...)
	return strings.TrimSpace(output), exit
}

func (s *plantedShop) run(want int, args ...string) string {
	s.t.Helper()
	output, exit := s.try(args...)
	if exit != want {
		s.t.Fatalf("gitswarm %s: exit %d, want %d\n%s", strings.Join(args, " "), exit, want, output)
	}
	return output
}

func (s *plantedShop) until(claim string, what func() bool) {
	s.t.Helper()
	must(s.t, lab.Poll(s.t.Context(), 5*time.Minute, claim, what))
}

func (s *plantedShop) withRegistry(files map[string]string) map[string]string {
	files = maps.Clone(files)
	for path, text := range files {
		files[path] = strings.ReplaceAll(text, "REGISTRY", s.registry)
	}
	return files
}

// deploy commits files to the tracked branch, and waits until production runs them.
func (s *plantedShop) deploy(files map[string]string) {
	s.t.Helper()
	must(s.t, s.repo.Write(s.withRegistry(files)))
	commit, err := s.repo.Push("Change the shop")
	must(s.t, err)
	s.run(0, "status", "--wait", "--revision", commit, "--timeout", "5m")
}

// plant adds the addresses to production, and backs it up.
func (s *plantedShop) plant() {
	s.t.Helper()
	s.sql("shop", fmt.Sprintf("INSERT INTO customers (email) SELECT 'person' || n || '%s' FROM generate_series(1, %d) n; ANALYZE; CHECKPOINT",
		plantedDomain, planted))
	s.run(0, "volume", "backup", "shop/data")
}

func (s *plantedShop) grant() { s.run(0, "policy", "grant", "shop", "masked-data", "previews") }

// sql runs statements as a stack's application does: over the network, with its password.
func (s *plantedShop) sql(stack, statements string) string {
	s.t.Helper()
	psql := []string{"exec", "-i", stack + "/web", "--", "psql", "-qAt", "-v", "ON_ERROR_STOP=1"}
	output, exit := s.cli.RunWith(s.t.Context(), strings.NewReader(statements), psql...)
	if exit != 0 {
		s.t.Fatalf("%s in %s: exit %d\n%s", statements, stack, exit, output)
	}
	return strings.TrimSpace(output)
}

// propose commits files to a branch, together with a change of the application.
func (s *plantedShop) propose(branch string, files map[string]string) (commit string) {
	s.t.Helper()
	files = s.withRegistry(files)
	if files == nil {
		files = map[string]string{}
	}
	files["shop/compose.override.yaml"] = fmt.Sprintf("services: {web: {environment: {VERSION: \"%d\"}}}\n", time.Now().UnixNano())
	commit, err := s.repo.Propose(branch, "Propose a change", files)
	must(s.t, err)
	return commit
}

// preview pushes files to the branch of a preview, and waits for the preview with the wanted exit code.
func (s *plantedShop) preview(want int, name string, files map[string]string) string {
	s.t.Helper()
	s.propose(name, files)
	return s.run(want, "preview", "apply", "--name", name, "--ref", name, "--stack", "shop", "--wait", "--timeout", "5m")
}

// expectMasked checks that a stack has every customer, and only masked addresses.
func (s *plantedShop) expectMasked(stack string) {
	s.t.Helper()
	got := s.sql(stack, "SELECT count(*), count(*) FILTER (WHERE email = 'customer' || id || '@masked.example') FROM customers")
	if want := fmt.Sprintf("%d|%[1]d", planted); got != want {
		s.t.Errorf("%s has %s customers and masked addresses, want %s", stack, got, want)
	}
}

// glob returns the paths that match a pattern in the node's data directory.
func (s *plantedShop) glob(pattern string) []string {
	s.t.Helper()
	paths, err := filepath.Glob(filepath.Join(s.dir, "data", pattern))
	must(s.t, err)
	return paths
}

// expectNoLeak searches the output of the commands that describe the stack NAME-shop, and all files of the node.
func (s *plantedShop) expectNoLeak(name string) {
	s.t.Helper()
	s.until("no copy is being prepared", func() bool { return len(s.glob("volumes/.staged/*")) == 0 })
	stack := name + "-shop"
	commands := []string{
		"logs " + stack, "logs shop", "events", "events " + stack, "status -a", "status -o json", "ps -a -o json",
		"preview ls -o json", "volume ls -o json", "backup ls -o json",
	}
	if regexp.MustCompile(`^pr-\d+$`).MatchString(name) {
		commands = append(commands, "preview inspect "+name, "preview inspect -o json "+name)
	}
	for _, command := range commands {
		output, exit := s.try(strings.Fields(command)...)
		if exit != 0 && command != "logs "+stack { // a stack that waits for its data has no logs
			s.t.Errorf("gitswarm %s: exit %d\n%s", command, exit, output)
		}
		s.expectNoAddress("gitswarm "+command, output)
	}
	s.expectOnlyProductionHasAddresses()
}

func (s *plantedShop) expectNoAddress(where, text string) {
	s.t.Helper()
	if strings.Contains(text, plantedDomain) {
		s.t.Errorf("%s shows a planted address:\n%s", where, text)
	}
}

// expectOnlyProductionHasAddresses searches every file of the node. It must find all addresses in production's
// volumes, which shows that the search works, and none anywhere else.
func (s *plantedShop) expectOnlyProductionHasAddresses() {
	s.t.Helper()
	production := map[string]map[string]bool{"data/volumes/shop/": {}}
	must(s.t, fs.WalkDir(os.DirFS(s.dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return nil // it was removed meanwhile, or is not a file
		}
		found := addressesIn(filepath.Join(s.dir, path))
		for dir, all := range production {
			if strings.HasPrefix(path, dir) {
				maps.Copy(all, found)
				return nil
			}
		}
		if len(found) > 0 {
			s.t.Errorf("%s has %d planted addresses", path, len(found))
		}
		return nil
	}))
	for dir, all := range production {
		if len(all) < planted {
			s.t.Errorf("the search finds only %d of the addresses in %s", len(all), dir)
		}
	}
}

var plantedAddress = regexp.MustCompile(`(person\d+)?` + regexp.QuoteMeta(plantedDomain))

// addressesIn returns the planted addresses in a file, also those that are compressed. Archived logs have
// zstd frames between their own headers.
func addressesIn(path string) map[string]bool {
	found := map[string]bool{}
	search := func(data []byte) {
		if bytes.Contains(data, []byte(plantedDomain)) {
			for _, address := range plantedAddress.FindAll(data, -1) {
				found[string(address)] = true
			}
		}
	}
	decompress := func(r io.Reader) {
		data, _ := io.ReadAll(r) // what follows a frame is an error
		search(data)
	}
	data, _ := os.ReadFile(path) // it may have been removed
	search(data)
	if r, err := gzip.NewReader(bytes.NewReader(data)); err == nil {
		decompress(r)
	}
	const zstdMagic = "\x28\xb5\x2f\xfd"
	for at := bytes.Index(data, []byte(zstdMagic)); at >= 0; at = bytes.Index(data, []byte(zstdMagic)) {
		if r, err := zstd.NewReader(bytes.NewReader(data[at:]), zstd.WithDecoderConcurrency(1)); err == nil {
			decompress(r)
			r.Close()
		}
		data = data[at+1:]
	}
	return found
}
