package arch

import (
	"encoding/json"
	"errors"
	"io"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
)

const module = "github.com/gitswarm/gitswarm/"

// deciding lists the packages that only decide: values and `now` in, values
// out, so that every decision can be replayed from a test file.
var deciding = []string{"internal/approval", "internal/backuppolicy", "internal/changelog", "internal/closedroute", "internal/continuous", "internal/control/outageplan", "internal/copies", "internal/dbserver", "internal/dbupgrade", "internal/floatingip/election", "internal/hostdir", "internal/migrate/translate", "internal/observation", "internal/previewauth", "internal/previewenv", "internal/pullfilter", "internal/pulllimit", "internal/quorum", "internal/removal", "internal/runningjobs", "internal/seeding", "internal/util/bytesize", "internal/util/editdistance", "internal/util/prose", "internal/util/shellwords", "internal/util/shorten", "internal/singlewriter", "internal/site/recovery", "internal/spread", "internal/volumeslots", "policy", "reconciler", "manager/allocator", "manager/claims", "internal/imageedit/versions", "manager/internal/outage", "manager/internal/guard", "manager/internal/joint", "manager/internal/dbdetect", "manager/internal/manual", "manager/internal/migration", "manager/internal/ownership", "manager/internal/unprotected", "manager/news", "manager/previews", "manager/reviews", "manager/runs", "manager/scheduler", "manager/status", "nodeagent/converge"}

// worldly lists what a deciding package may not reach for.
var worldly = []string{"os", "net", "net/http", "os/exec", "log", "log/slog", "sync", "sync/atomic", "math/rand", "math/rand/v2", "crypto/rand", "context"}

// homes gives each heavy library the packages that may import it, so that its
// types never spread and it can be replaced in one place. "/..." stands for all below.
var homes = map[string][]string{
	"github.com/go-git/go-git/v5":            {"gitsync", "gitsync/pack", "gitsync/internal/repack", "internal/util/fsutil/worktree"},
	"github.com/fsnotify/fsnotify":           {"gitsync", "nodeagent/internal/unwritten", "nodeagent/runtime/tasklog"},
	"github.com/compose-spec/compose-go/v2":  {"gitsync/compose", "internal/util/envfile"},
	"github.com/hashicorp/raft":              {"manager/store"},
	"github.com/hashicorp/raft-wal":          {"manager/store"},
	"github.com/hashicorp/go-memdb":          {"manager/store"},
	"github.com/tidwall/btree":               {"manager/store", "internal/kv"},
	"github.com/google/go-containerregistry": {"manager/registry", "internal/testutil/lab", "packaging/image"},
	"github.com/containerd/containerd":       {"nodeagent/runtime", "nodeagent/runtime/shim"},
	"github.com/vishvananda/netlink":         {"internal/floatingip", "nodeagent/network", "nodeagent/network/addresses", "nodeagent/network/balancing", "nodeagent/network/connections", "nodeagent/network/internal/firewall", "nodeagent/network/notifications"},
	"github.com/google/nftables":             {"internal/floatingip", "nodeagent/network", "nodeagent/network/doctor", "nodeagent/network/internal/firewall", "nodeagent/network/nft"},
	"github.com/libp2p/go-yamux":             {"internal/util/tunnel"},
	"github.com/cilium/ebpf":                 {"nodeagent/network/balancing"},
	"github.com/moby/moby/client":            {"internal/migrate", "internal/migrate/docker", "internal/migrate/cutover"},
	"github.com/miekg/dns":                   {"nodeagent/network/dns", "nodeagent/network/trace", "manager/certificates", "internal/testutil/acme"},
	"github.com/mholt/acmez/v3":              {"manager/certificates"},
	"golang.zx2c4.com/wireguard":             {"nodeagent/network", "nodeagent/network/proxy"},
	"cel.dev/cel-go":                         {"policy"},
	"github.com/danielgtaylor/huma":          {"manager/api", "manager/api/failure", "internal/cli"},
	"github.com/coreos/go-oidc/v3":           {"manager/api/idtoken"},
	"github.com/spf13/cobra":                 {"cmd/...", "internal/cli", "internal/cli/...", "internal/migrate", "internal/migrate/cutover"},
	"google.golang.org/grpc":                 {"internal/wire", "nodeagent/runtime"},
	"github.com/fxamacker/cbor":              {"internal/util/codec"},
	"github.com/minio/minio-go/v7":           {"internal/offsite", "internal/testutil/seaweed"},
	"github.com/wneessen/go-mail":            {"manager/notify"},
	"github.com/robfig/cron/v3":              {"internal/util/cron"},
	"github.com/chromedp":                    {"test/browser", "test/demo/preview"},
	"github.com/santhosh-tekuri/jsonschema":  {"manager/forge/forgetest"},
}

// depth is the longest chain of imports inside the module: main, the daemon, a manager's
// assembly, the manager, one of its topics, the shared state, a part below that, the controller
// runner, status, a pure package, the nouns.
const depth = 11

func TestTheNounsImportOnlyTheStandardLibrary(t *testing.T) {
	for _, imp := range packageNamed(t, "swarm").Imports {
		if strings.Contains(imp, ".") {
			t.Errorf("swarm imports %s: nouns are plain, so that every package can share them", imp)
		}
		if slices.Contains(worldly, imp) {
			t.Errorf("swarm imports %q: nouns touch nothing", imp)
		}
	}
}

func TestDecidingPackagesTouchNothing(t *testing.T) {
	for _, p := range packages(t) {
		if !slices.Contains(deciding, p.name()) {
			continue
		}
		for _, imp := range p.Imports {
			if slices.Contains(worldly, imp) {
				t.Errorf("%s decides, so it may not import %q", p.name(), imp)
			}
			inside, ours := strings.CutPrefix(imp, module)
			if ours && inside != "swarm" && !slices.Contains(deciding, inside) {
				t.Errorf("%s imports %s: a pure package may import only swarm and other pure packages", p.name(), inside)
			}
		}
	}
}

func TestHeavyLibrariesStayHome(t *testing.T) {
	for _, p := range packages(t) {
		for _, imp := range p.Imports {
			for library, rooms := range homes {
				if (imp == library || strings.HasPrefix(imp, library+"/")) && !slices.ContainsFunc(rooms, func(room string) bool { return isRoom(room, p.name()) }) {
					t.Errorf("%s imports %s; only %s may, so that it can be replaced in one place", p.name(), imp, strings.Join(rooms, " and "))
				}
			}
		}
	}
}

func isRoom(room, name string) bool {
	above, all := strings.CutSuffix(room, "...")
	return name == room || all && strings.HasPrefix(name, above)
}

func TestManagerAndAgentMeetOnlyOnTheWire(t *testing.T) {
	for _, p := range packages(t) {
		for _, imp := range p.Imports {
			inside, ours := strings.CutPrefix(imp, module)
			if !ours {
				continue
			}
			if under(p.name(), "manager") && under(inside, "nodeagent") || under(p.name(), "nodeagent") && under(inside, "manager") {
				t.Errorf("%s imports %s: managers and agents are different machines and speak through internal/wire", p.name(), inside)
			}
		}
	}
}

// The control API calls the manager's packages, never the reverse. Indirect imports count too,
// because the manager uses some subpackages of manager/api.
func TestOnlyFrontEndsImportTheControlAPI(t *testing.T) {
	for _, p := range packages(t) {
		frontEnd := under(p.name(), "manager/api") || under(p.name(), "manager/dockerapi") || under(p.name(), "manager/page")
		if under(p.name(), "manager") && !frontEnd && slices.Contains(p.Deps, module+"manager/api") {
			t.Errorf("%s depends on manager/api: use internal/control for types and manager/api/failure for errors", p.name())
		}
	}
}

// Indirect imports count too: they would link the server into gitswarm-client.
func TestTheCLIDoesNotImportTheAPIServer(t *testing.T) {
	for _, p := range packages(t) {
		client := p.name() == "cmd/gitswarm-client" || under(p.name(), "internal/cli") || under(p.name(), "internal/migrate")
		if client && slices.Contains(p.Deps, module+"manager/api") {
			t.Errorf("%s depends on manager/api: use the types of internal/control and manager/status", p.name())
		}
	}
}

// TestTheSupervisorKnowsNothingOfWhatItsProcessServes: builds of different age speak its
// protocol with one another, so no noun of one of them may get into it.
func TestTheSupervisorKnowsNothingOfWhatItsProcessServes(t *testing.T) {
	for _, imp := range packageNamed(t, "internal/supervisor").Imports {
		if inside, ours := strings.CutPrefix(imp, module); ours {
			t.Errorf("internal/supervisor imports %s: tables are bytes there, and sockets have names", inside)
		}
	}
}

func TestEveryPackageSaysWhatItDoes(t *testing.T) {
	for _, p := range packages(t) {
		if p.Doc == "" && len(p.GoFiles) > 0 {
			t.Errorf("%s has no package comment", p.name())
		}
	}
}

func TestTheImportGraphIsShallow(t *testing.T) {
	imports := make(map[string][]string)
	for _, p := range packages(t) {
		for _, imp := range p.Imports {
			if inside, ours := strings.CutPrefix(imp, module); ours {
				imports[p.name()] = append(imports[p.name()], inside)
			}
		}
	}
	var chain func(name string) []string
	chain = func(name string) []string {
		var longest []string
		for _, next := range imports[name] {
			if below := chain(next); len(below) > len(longest) {
				longest = below
			}
		}
		return append([]string{name}, longest...)
	}
	for name := range imports {
		if c := chain(name); len(c) > depth {
			t.Errorf("imports are %d deep, at most %d are allowed: %s", len(c), depth, strings.Join(c, " → "))
		}
	}
}

func under(name, folder string) bool { return name == folder || strings.HasPrefix(name, folder+"/") }

type goPackage struct {
	ImportPath, Name, Doc  string
	GoFiles, Imports, Deps []string
}

func (p goPackage) name() string { return strings.TrimPrefix(p.ImportPath, module) }

func packageNamed(t *testing.T, name string) goPackage {
	t.Helper()
	for _, p := range packages(t) {
		if p.name() == name {
			return p
		}
	}
	t.Fatalf("there is no package %s", name)
	return goPackage{}
}

var listPackages = sync.OnceValues(exec.Command("go", "list", "-json=ImportPath,Name,Doc,GoFiles,Imports,Deps", module+"...").Output)

func packages(t *testing.T) []goPackage {
	t.Helper()
	out, err := listPackages()
	if err != nil {
		t.Fatalf("list packages: %v", err)
	}
	var all []goPackage
	for dec := json.NewDecoder(strings.NewReader(string(out))); ; {
		var p goPackage
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			return all
		} else if err != nil {
			t.Fatal(err)
		}
		all = append(all, p)
	}
}

func TestTheCommandLineReachesTheClusterThroughItsAPI(t *testing.T) {
	for _, p := range packages(t) {
		if p.name() != "cmd/gitswarm" && !under(p.name(), "internal/cli") && !under(p.name(), "internal/migrate") {
			continue
		}
		for _, imp := range p.Imports {
			if name := strings.TrimPrefix(imp, module); name == "manager/store" || under(name, "nodeagent") {
				t.Errorf("%s imports %s: it is the command line, and a machine's life is in daemon", p.name(), name)
			}
			if p.name() != "cmd/gitswarm" && imp == module+"daemon" {
				t.Errorf("%s imports daemon: gitswarm-client has this package, too, and would start as slowly as the daemon", p.name())
			}
		}
	}
}
