package translate_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf8"

	"golang.org/x/tools/txtar"

	"github.com/gitswarm/gitswarm/gitsync/compose/composetest"
	"github.com/gitswarm/gitswarm/internal/migrate/credentials"
	"github.com/gitswarm/gitswarm/internal/migrate/translate"
)

var update = flag.Bool("update", false, "rewrite the golden files; review the diff afterwards")

// TestMain also serves as the entry point of the subprocess that loads Compose files.
func TestMain(m *testing.M) {
	composetest.LoadIfAsked()
	os.Exit(m.Run())
}

// TestGolden translates the Docker API responses in each testdata archive and compares the result
// with the archive's want/ files.
func TestGolden(t *testing.T) {
	archives, err := filepath.Glob("testdata/*.txtar")
	if err != nil || len(archives) == 0 {
		t.Fatalf("no archives in testdata: %v", err)
	}
	for _, name := range archives {
		t.Run(strings.TrimSuffix(filepath.Base(name), ".txtar"), func(t *testing.T) {
			archive, err := txtar.ParseFile(name)
			if err != nil {
				t.Fatal(err)
			}
			var inputs []txtar.File
			from := translate.Swarm{AddressPools: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}, SubnetSize: 24}
			var host translate.Host
			objects := map[string]any{"services.json": &from.Services, "networks.json": &from.Networks, "configs.json": &from.Configs, "secrets.json": &from.Secrets, "nodes.json": &from.Nodes,
				"containers.json": &host.Containers, "images.json": &host.Images}
			for _, file := range archive.Files {
				if into := objects[file.Name]; into != nil {
					inputs = append(inputs, file)
					if err := json.Unmarshal(file.Data, into); err != nil {
						t.Fatalf("%s: %v", file.Name, err)
					}
				}
			}
			written, err := translate.FromSwarm(from)
			if len(host.Containers) > 0 {
				host.Networks = from.Networks
				written, err = translate.FromHost(host)
			}
			if err == nil {
				err = credentials.Remove(&written)
			}
			if err != nil {
				t.Fatal(err)
			}
			before := txtar.Format(archive)
			archive.Files = inputs
			for _, file := range append(written.Files, translate.File{Path: "README.md", Data: []byte(written.Readme())}) {
				if !utf8.Valid(file.Data) || strings.Contains(string(file.Data), "\x00") {
					file.Data = fmt.Appendf(nil, "%q\n", file.Data)
				}
				archive.Files = append(archive.Files, txtar.File{Name: "want/" + file.Path, Data: file.Data})
			}
			after := txtar.Format(archive)
			if *update {
				if err := os.WriteFile(name, after, 0o644); err != nil {
					t.Fatal(err)
				}
			} else if string(after) != string(before) {
				_, want, _ := strings.Cut(string(before), "-- want/")
				_, got, _ := strings.Cut(string(after), "-- want/")
				t.Errorf("got\n%s\nwant\n%s", got, want)
			}
		})
	}
}
