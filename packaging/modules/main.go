// Command modules generates a CycloneDX software bill of materials (SBOM) for the gitswarm binaries.
// It also collects the licenses of all modules in one file, which must be distributed with the
// binaries. The first binary is the subject of the SBOM.
//
//	modules VERSION BILL.json LICENCES BINARY...
package main

import (
	"bytes"
	"crypto/sha256"
	"debug/buildinfo"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/CycloneDX/cyclonedx-go"
	"github.com/google/licensecheck"
)

func main() {
	if len(os.Args) < 5 {
		log.Fatal("usage: modules VERSION BILL.json LICENCES BINARY...")
	}
	if err := write(os.Args[1], os.Args[2], os.Args[3], os.Args[4], os.Args[5:]); err != nil {
		log.Fatal("modules: ", err)
	}
}

func write(version, sbomPath, licensesPath, binary string, others []string) error {
	info, err := buildinfo.ReadFile(binary)
	if err != nil {
		return err
	}
	for _, other := range others {
		if err := addDeps(info, other); err != nil {
			return err
		}
	}
	modules, err := loadModules(info)
	if err != nil {
		return err
	}
	text, err := generateSBOM(binary, version, info, modules)
	if err != nil {
		return err
	}
	return errors.Join(os.WriteFile(sbomPath, text, 0o644), os.WriteFile(licensesPath, texts(modules), 0o644))
}

// addDeps adds the third-party modules of another binary, which may have other versions.
func addDeps(info *debug.BuildInfo, binary string) error {
	other, err := buildinfo.ReadFile(binary)
	if err != nil {
		return err
	}
	for _, dep := range other.Deps {
		same := func(m *debug.Module) bool { return m.Path == dep.Path && m.Version == dep.Version }
		if dep.Path != info.Main.Path && !slices.ContainsFunc(info.Deps, same) {
			info.Deps = append(info.Deps, dep)
		}
	}
	return nil
}

// A module is a Go module linked into the binary.
type module struct {
	path, version, sum string
	license            string // SPDX identifier, or empty if not recognized
	texts              []string
}

// loadModules lists the modules in info and reads their licenses from the module cache.
func loadModules(info *debug.BuildInfo) ([]module, error) {
	modules := []module{{path: "std", version: strings.TrimPrefix(info.GoVersion, "go")}}
	args := []string{"mod", "download", "-json"}
	for _, dep := range info.Deps {
		if dep.Replace != nil {
			dep = dep.Replace
		}
		modules = append(modules, module{path: dep.Path, version: dep.Version, sum: dep.Sum})
		args = append(args, dep.Path+"@"+dep.Version)
	}
	download := exec.Command("go", args...)
	download.Dir = "/" // outside the module, so that its go.sum stays as it is
	text, err := download.Output()
	if err != nil {
		return nil, fmt.Errorf("go mod download: %w", err)
	}
	root, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		return nil, fmt.Errorf("go env GOROOT: %w", err)
	}
	dirs := map[string]string{"std@" + modules[0].version: strings.TrimSpace(string(root))}
	for decoder := json.NewDecoder(bytes.NewReader(text)); ; {
		var found struct{ Path, Version, Dir string }
		if err := decoder.Decode(&found); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, fmt.Errorf("go mod download: %w", err)
		}
		dirs[found.Path+"@"+found.Version] = found.Dir
	}
	for i := range modules {
		if err := modules[i].readLicenses(dirs[modules[i].path+"@"+modules[i].version]); err != nil {
			return nil, err
		}
	}
	return modules, nil
}

var licenseFile = regexp.MustCompile(`(?i)^(licen[cs]e|copying|notice|copyright|patents)`)

// readLicenses reads the license files in dir. It fails if there are none, because an unlicensed
// module cannot be redistributed.
func (m *module) readLicenses(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		if !licenseFile.MatchString(entry.Name()) || entry.IsDir() || strings.HasSuffix(entry.Name(), ".go") {
			continue
		}
		text, err := os.ReadFile(filepath.Join(dir, entry.Name()))
		if err != nil {
			return err
		}
		m.texts = append(m.texts, string(text))
		if found := licensecheck.Scan(text); m.license == "" && len(found.Match) > 0 {
			m.license = found.Match[0].ID
		}
	}
	if len(m.texts) == 0 {
		return fmt.Errorf("%s %s has no license file", m.path, m.version)
	}
	return nil
}

// generateSBOM returns the SBOM as JSON. To be reproducible, it has no serial number and uses the
// commit time as its timestamp.
func generateSBOM(binary, version string, info *debug.BuildInfo, modules []module) ([]byte, error) {
	program, err := os.ReadFile(binary)
	if err != nil {
		return nil, err
	}
	epoch, err := strconv.ParseInt(os.Getenv("SOURCE_DATE_EPOCH"), 10, 64)
	if err != nil {
		return nil, fmt.Errorf("read SOURCE_DATE_EPOCH: %w", err)
	}
	sum := sha256.Sum256(program)
	bom := cyclonedx.NewBOM()
	bom.Metadata = &cyclonedx.Metadata{
		Timestamp: time.Unix(epoch, 0).UTC().Format(time.RFC3339),
		Component: &cyclonedx.Component{
			BOMRef: info.Main.Path, Type: cyclonedx.ComponentTypeApplication, Name: info.Main.Path, Version: version,
			PackageURL: "pkg:golang/" + info.Main.Path + "@" + version,
			Hashes:     &[]cyclonedx.Hash{{Algorithm: cyclonedx.HashAlgoSHA256, Value: hex.EncodeToString(sum[:])}},
			Licenses:   &cyclonedx.Licenses{{License: &cyclonedx.License{ID: "Apache-2.0"}}},
		},
	}
	components, names := []cyclonedx.Component{}, []string{}
	for _, m := range modules {
		components = append(components, m.component())
		names = append(names, components[len(components)-1].BOMRef)
	}
	bom.Components = &components
	bom.Dependencies = &[]cyclonedx.Dependency{{Ref: info.Main.Path, Dependencies: &names}}

	var text bytes.Buffer
	err = cyclonedx.NewBOMEncoder(&text, cyclonedx.BOMFileFormatJSON).SetPretty(true).Encode(bom)
	return text.Bytes(), err
}

func (m module) component() cyclonedx.Component {
	url := "pkg:golang/" + m.path + "@" + m.version
	c := cyclonedx.Component{BOMRef: url, Type: cyclonedx.ComponentTypeLibrary, Name: m.path, Version: m.version, PackageURL: url}
	if sum, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(m.sum, "h1:")); err == nil && len(sum) > 0 {
		c.Hashes = &[]cyclonedx.Hash{{Algorithm: cyclonedx.HashAlgoSHA256, Value: hex.EncodeToString(sum)}}
	}
	if m.license != "" {
		c.Licenses = &cyclonedx.Licenses{{License: &cyclonedx.License{ID: m.license}}}
	}
	return c
}

// texts returns each distinct license text once, preceded by the modules that use it.
func texts(modules []module) []byte {
	modulesByText := make(map[string][]string)
	var order []string
	for _, m := range modules {
		for _, text := range m.texts {
			if modulesByText[text] == nil {
				order = append(order, text)
			}
			if name := m.path + " " + m.version; !slices.Contains(modulesByText[text], name) {
				modulesByText[text] = append(modulesByText[text], name)
			}
		}
	}
	var b bytes.Buffer
	b.WriteString("The gitswarm binaries include code from the following modules, under the licenses shown.\n")
	for _, text := range order {
		fmt.Fprintf(&b, "\n%s\n%s\n\n%s\n", strings.Repeat("=", 80), strings.Join(modulesByText[text], "\n"), strings.TrimSpace(text))
	}
	return b.Bytes()
}
