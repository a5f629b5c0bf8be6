package validate

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const (
	web         = "services: {web: {image: web}}\n"
	memoryLimit = "use: [memory-limit]\n"
	withSecret  = "services: {web: {image: web, secrets: [key]}}\nsecrets: {key: {file: key}}\n"
	missingKey  = "secrets: {key: {file: '${DIR:-.}/key'}}\n"
)

func published(port string) string { return "services: {web: {image: web, ports: ['" + port + "']}}\n" }

func routed(host string) string {
	return "services: {web: {image: web, x-gitswarm: {http: {host: " + host + ", port: 80}}}}\n"
}

// postgres returns a stack whose services run PostgreSQL on one volume. Each is a name and further keys.
func postgres(services ...[2]string) string {
	text := "volumes: {data: {}}\nservices:\n"
	for _, s := range services {
		text += "  " + s[0] + ": {image: 'postgres:17', volumes: ['data:/var/lib/postgresql/data'], " + s[1] + "}\n"
	}
	return text
}

func encrypted(t *testing.T, name string) string {
	data, err := os.ReadFile(filepath.Join("../../../gitsync/sops/testdata/encrypted", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func TestValidateAgreesWithTheCluster(t *testing.T) {
	dotenv, opaque := encrypted(t, "app.env"), encrypted(t, "armored.age") // the first sets PASSWORD
	type files = map[string]string
	for name, test := range map[string]struct {
		files     files
		path      string
		refused   bool
		want, not string // patterns for the report
	}{
		"two stacks cannot publish one port": {
			files: files{"a/compose.yaml": published("8080:80"), "b/compose.yaml": published("8080:81")}, want: "a/web publishes port 8080 too",
		},
		"unless the protocols differ": {
			files: files{"a/compose.yaml": published("53:53"), "b/compose.yaml": published("53:53/udp")}, not: "too",
		},
		"two stacks need a grant for one host name": {
			files: files{"a/compose.yaml": routed("shop.example.org"), "b/compose.yaml": routed("SHOP.example.org")},
			want:  "a/web uses the host name shop.example.org too.* grant b/web host-name shop.example.org",
		},
		"replicas of a database cannot share files": {
			files:   files{"shop/compose.yaml": postgres([2]string{"db", "deploy: {replicas: 2}"})},
			refused: true, want: "compose.yaml:3: services.db.deploy: db would run several PostgreSQL servers",
		},
		"nor can two services": {
			files:   files{"shop/compose.yaml": postgres([2]string{"db"}, [2]string{"reports"})},
			refused: true, want: "compose.yaml:4: services.reports.volumes: reports would be a second PostgreSQL server",
		},
		"a client may mount them": {
			files: files{"shop/compose.yaml": postgres([2]string{"db"}, [2]string{"dump", "command: [pg_dump, -h, db]"})},
		},
		"members of a quorum have their own files": {
			files: files{"shop/compose.yaml": postgres([2]string{"db", "deploy: {replicas: 3}, x-gitswarm: {quorum: true}"})},
		},
		"policies apply without .git": {
			files: files{".gitswarm/policies/a.yaml": memoryLimit, "shop/compose.yaml": web}, refused: true, want: "(?m)^shop/.*\n.*memory-limit",
		},
		"policies apply to one deep stack without .git": {
			files: files{".gitswarm/policies/a.yaml": memoryLimit, "a/b/shop/compose.yaml": web}, path: "a/b/shop", refused: true, want: "memory-limit",
		},
		"policies apply to a file that is no stack": {
			files: files{".gitswarm/policies/a.yaml": memoryLimit, "shop/compose.dev.yaml": web}, path: "shop/compose.dev.yaml", refused: true, want: "memory-limit",
		},
		"policies below the root of a clone are named": {
			files: files{".git/HEAD": "", "a/.gitswarm/policies/a.yaml": memoryLimit, "a/shop/compose.yaml": web}, path: "a", want: "a/.gitswarm/policies: skipped",
		},
		"a stack may refer to the rest of an unpacked repository": {
			files: files{"base.yaml": web, "a/shop/compose.yaml": "include: [../../base.yaml]\n"}, path: "a/shop",
		},
		"an encrypted env_file does not change a path": {
			files: files{"shop/compose.yaml": "services: {web: {image: web, env_file: a.env, secrets: [key]}}\n" + missingKey, "shop/a.env": opaque}, refused: true,
		},
		"nor does an encrypted .env without the variable": {
			files: files{"shop/compose.yaml": "services: {web: {image: web, secrets: [key]}}\n" + missingKey, "shop/.env": dotenv}, refused: true,
		},
		"a .env that is encrypted as a whole may": {
			files: files{"shop/compose.yaml": "services: {web: {image: web, secrets: [key]}}\n" + missingKey, "shop/.env": opaque}, want: "may change once",
		},
		"an encrypted .env does not set a variable that it lacks": {
			files: files{"shop/compose.yaml": "services: {web: {image: 'web:$TAG'}}\n", "shop/.env": dotenv}, refused: true, want: "TAG",
		},
		"an encrypted value may be a valid port": {
			files: files{"shop/compose.yaml": "services: {web: {image: web, ports: ['$PASSWORD:80']}}\n", "shop/.env": dotenv}, want: "not checked against policies",
		},
		"and hides no missing file": {
			files: files{
				"shop/compose.yaml": "services: {web: {image: web, ports: ['$PASSWORD:80'], secrets: [key], env_file: a.env}}\n" + missingKey, "shop/.env": dotenv,
			},
			refused: true, want: "(?s)shop/a.env does not exist.*shop/key does not exist",
		},
		"an encrypted error page is refused": {
			files:   files{"shop/compose.yaml": "services: {web: {image: web, x-gitswarm: {http: {host: a.test, port: 80, error_page: e.html}}}}\n", "shop/e.html": opaque},
			refused: true, want: "show it to anyone",
		},
		"an ignored secret is missing": {
			files:   files{".git/HEAD": "", ".gitignore": "key\n", "shop/compose.yaml": withSecret, "shop/key": "k"},
			refused: true, want: "because git ignores it; encrypt it with `gitswarm secret encrypt shop/key`",
		},
		"an ignored override is not merged": {
			files: files{".git/HEAD": "", ".gitignore": "*.override.*\n", "shop/compose.yaml": web, "shop/compose.override.yaml": "services: {web: {typo: 1}}\n"},
		},
		"nor is an ignored gitswarm.yaml read": {
			files: files{".git/HEAD": "", ".gitignore": "gitswarm.yaml\n", "shop/compose.yaml": web, "gitswarm.yaml": "typo: 1\n"},
		},
		"an ignored .env stands in for stored variables": {
			files: files{".git/HEAD": "", ".gitignore": ".env\n", "shop/compose.yaml": "services: {web: {image: 'web:$TAG'}}\n", "shop/.env": "TAG=1\n"}, want: "var import",
		},
		"an ignored directory is validated on request": {
			files: files{".git/HEAD": "", ".gitignore": "shop\n", "shop/compose.yaml": withSecret, "shop/key": "k"}, path: "shop",
		},
		"what a stack uses is not a skipped stack": {
			files: files{
				"shop/compose.yaml":    "include: [db/compose.yaml]\nservices: {web: {image: web, volumes: ['${DIR:-./templates}:/t:ro', '.:/app:ro']}}\n",
				"shop/db/compose.yaml": "services: {db: {image: db}}\n", "shop/templates/blog/compose.yaml": web, "shop/wiki/compose.yaml": web,
			},
			want: "shop/wiki/compose.yaml: skipped", not: "(db|blog)/compose.yaml: skipped",
		},
	} {
		t.Run(name, func(t *testing.T) {
			result := validateFiles(t, test.files, cmp.Or(test.path, "."))
			text := result.String()
			if result.Refused() != test.refused || !regexp.MustCompile(test.want).MatchString(text) || test.not != "" && regexp.MustCompile(test.not).MatchString(text) {
				t.Errorf("want refused = %t, with %q and without %q:\n%s", test.refused, test.want, test.not, text)
			}
		})
	}
}

func TestASubmoduleIsSkippedOnlyIfNoStackUsesIt(t *testing.T) {
	t.Chdir(t.TempDir())
	script := "git init -q && for m in theme blog; do mkdir $m && touch $m/.git $m/a && git update-index --add --cacheinfo 160000," + strings.Repeat("1", 40) + ",$m; done && " +
		`mkdir shop && echo "services: {web: {image: web, volumes: ['../theme/a:/a:ro']}}" >shop/compose.yaml`
	if out, err := exec.Command("sh", "-c", script).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	var result validation
	if err := result.validate(t.Context(), ".", ""); err != nil || len(result.PassedOver) != 1 || result.PassedOver[0].File != "blog" {
		t.Errorf("skipped %v, %v; want only blog", result.PassedOver, err)
	}
}

func TestEveryDocumentedDifferenceIsExplained(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/compose.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := regexp.MustCompile("(?m)^\\| `([a-z-]+)` \\| \\w+ \\| yes \\|").FindAllStringSubmatch(string(page), -1)
	for _, row := range rows {
		if differenceTexts[row[1]] == "" {
			t.Errorf("%s is not explained", row[1])
		}
	}
	if len(rows) != len(differenceTexts) {
		t.Errorf("%d differences are documented, and %d explained", len(rows), len(differenceTexts))
	}
}

func validateFiles(t *testing.T, files map[string]string, path string) *validation {
	t.Helper()
	t.Chdir(t.TempDir())
	for name, text := range files {
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	var result validation
	if err := result.validate(t.Context(), path, ""); err != nil {
		t.Fatal(err)
	}
	return &result
}
