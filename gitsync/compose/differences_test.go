package compose

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestValidateNamesDifferencesFromDockerCompose(t *testing.T) {
	t.Parallel()
	tree := memory{}
	tree.add("same/compose.yaml", []byte("services: {web: {image: web, restart: always, volumes: [/cache]}}"))
	tree.add("unset/compose.yaml", []byte("services: {web: {image: 'web:${TAG}'}}"))
	tree.add("shop/conf/app.conf", []byte("debug = false"))
	tree.add("shop/compose.yaml", []byte(`services:
  migrate: {image: web, restart: on-failure, configs: [app]}
  db: {image: db, container_name: postgres, volumes: ["./data:/data"]}
  web:
    image: web
    scale: 2
    ports: ["8080:80"]
    tmpfs: [/tmp]
    volumes: ["./conf:/conf:ro"]
    depends_on: {migrate: {condition: service_completed_successfully}}
configs: {app: {content: text}}
`))
	report, err := Validate(t.Context(), Limits{}, tree, ".")
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, f := range report.Files {
		got = append(got, differencesText(f.Differences))
	}
	want := []string{"", "git-files (web), data-directories (db), config-files (migrate), tmpfs-mode (web), default-restart (db, web), " +
		"completed-jobs (migrate), virtual-ip (web), routing-mesh (web), container-name (db)", "unset-variables"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if text := report.String(); !strings.Contains(text, "from Docker Compose: unset-variables\n") || strings.Count(text, differencesHint) != 1 {
		t.Errorf("the report does not show the differences and where they are explained:\n%s", text)
	}
}

func TestDocumentedDifferencesAreThoseThatValidateNames(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/compose.md")
	if err != nil {
		t.Fatal(err)
	}
	var documented []string
	for _, row := range regexp.MustCompile("(?m)^\\| `([a-z-]+)` \\| \\w+ \\| yes \\|").FindAllStringSubmatch(string(page), -1) {
		documented = append(documented, row[1])
	}
	named := []string{"unset-variables"}
	for _, rule := range differenceRules {
		named = append(named, rule.id)
	}
	slices.Sort(documented)
	if slices.Sort(named); !slices.Equal(documented, named) {
		t.Errorf("the table says that validate names %q, but it names %q", documented, named)
	}
}
