package store

import (
	"cmp"
	"encoding"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/manager/internal/variables"
	"github.com/gitswarm/gitswarm/swarm"
)

// stored has a field for each type that one build writes and another build reads.
type stored struct {
	// An older manager stops at a field that it does not know.
	Command Command
	Row     row

	// An older manager or agent ignores such a field in these blobs and in its assignment.
	Stack      swarm.Stack
	Spec       swarm.TaskSpec
	Build      swarm.BuildSpec
	Credential swarm.Credential
	Variables  variables.Set
	Assignment swarm.Assignment
}

// readReleases reads every testdata/golden/vLEVEL/fields, lowest level first.
func readReleases(t *testing.T) []*releasedTypes {
	lists, err := filepath.Glob(filepath.Join("testdata", "golden", "v*", "fields"))
	if err != nil || len(lists) == 0 {
		t.Fatalf("%d lists, %v", len(lists), err)
	}
	var releases []*releasedTypes
	for _, list := range lists {
		releases = append(releases, readRelease(t, list))
	}
	slices.SortFunc(releases, func(a, b *releasedTypes) int { return a.level - b.level })
	return releases
}

func TestUnreleasedChangesShareOneLevel(t *testing.T) {
	releases := readReleases(t)
	if last := releases[len(releases)-1].level; Level > last+1 {
		t.Errorf("swarm.Level is %d, but the last release has level %d: use level %d for every change "+
			"until the next release (see RELEASING.md)", Level, last, last+1)
	}
}

func TestEveryFieldThatAReleaseLacksHasALaterLevel(t *testing.T) {
	releases := readReleases(t)
	problems := map[string]string{} // by field, so that each is reported once, for the newest release
	for _, r := range releases {
		r.problems = problems
		for _, root := range encodedFields(reflect.TypeFor[stored]()) {
			if old, ok := r.types["store.stored"][root.Name]; ok { // early lists have no blobs
				r.compare(structIn(root.Type), old.holds)
			}
		}
	}
	for _, field := range slices.Sorted(maps.Keys(problems)) {
		t.Errorf("%s %s", field, problems[field])
	}
}

// releasedTypes is what a released build knows of the stored types.
type releasedTypes struct {
	level    int
	types    map[string]map[string]releasedField // by type name, then by CBOR key
	compared map[[2]string]bool
	problems map[string]string
}

type releasedField struct {
	name  string
	holds string // the struct type in it, if any
}

func readRelease(t *testing.T, path string) *releasedTypes {
	r := &releasedTypes{types: map[string]map[string]releasedField{}, compared: map[[2]string]bool{}}
	data, err := os.ReadFile(path)
	if err == nil {
		r.level, err = strconv.Atoi(strings.TrimPrefix(filepath.Base(filepath.Dir(path)), "v"))
	}
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(data)) {
		words := append(strings.Fields(line), "")
		owner := words[0][:strings.LastIndex(words[0], ".")]
		if r.types[owner] == nil {
			r.types[owner] = map[string]releasedField{}
		}
		r.types[owner][words[1]] = releasedField{name: words[0], holds: words[2]}
	}
	return r
}

// compare checks a struct type against the release's type at the same place. It matches fields by
// their CBOR keys, as the release's decoder does, so types and fields can be renamed.
func (r *releasedTypes) compare(now reflect.Type, then string) {
	if now == nil || r.compared[[2]string{now.String(), then}] {
		return
	}
	r.compared[[2]string{now.String(), then}] = true
	gone := maps.Clone(r.types[then])
	for _, field := range encodedFields(now) {
		name := now.String() + "." + field.Name
		old, known := r.types[then][keyOf(field)]
		delete(gone, keyOf(field))
		switch level := since()[name]; {
		case !known && level <= r.level:
			r.problems[name] = fmt.Sprintf("is unknown to the release of level %d: give it level %d in since (level_fields.go), "+
				"and raise swarm.Level to that if needed", r.level, r.level+1)
		case known && level > r.level:
			r.problems[name] = fmt.Sprintf("has level %d, but the release of level %d already writes its key", level, r.level)
		case known && (structIn(field.Type) == nil) != (old.holds == ""):
			r.problems[name] = fmt.Sprintf("has another type than in the release of level %d", r.level)
		case known:
			r.compare(structIn(field.Type), old.holds)
		}
	}
	for key, old := range gone {
		r.problems[old.name] = fmt.Sprintf("(key %s) is gone, but the release of level %d writes it", key, r.level)
	}
}

// A level protects an older build only if tooNew finds the field, and if the field is not encoded
// while it is unset.
func TestEveryLevelCanBeEnforced(t *testing.T) {
	fields := storedFields()
	for name, level := range since() {
		field, ok := fields[name]
		if !ok {
			t.Errorf("since names %s, which no stored type has", name)
			continue
		}
		if level > Level {
			t.Errorf("%s has level %d, but this build has level %d: raise swarm.Level", name, level, Level)
		}
		alone := reflect.StructOf([]reflect.StructField{{Name: "Field", Type: field.Type, Tag: field.Tag}})
		const emptyMap = "\xa0"
		if data, err := codec.Encode(reflect.Zero(alone).Interface()); err != nil || string(data) != emptyMap {
			t.Errorf("%s is encoded even if it is unset (%x, %v): add omitempty or omitzero", name, data, err)
		}
	}
	for name, field := range fields {
		if field.Anonymous || hidesFields(field.Type) {
			t.Errorf("%s is embedded, or has an interface, a composite map key or its own encoding, "+
				"so its fields cannot be compared with those of releases", name)
		}
	}
}

// hidesFields reports whether reflection cannot tell how values of a type are encoded.
func hidesFields(of reflect.Type) bool {
	if of == reflect.TypeFor[time.Time]() {
		return false
	}
	_, ownCBOR := reflect.PointerTo(of).MethodByName("MarshalCBOR")
	if ownCBOR || reflect.PointerTo(of).Implements(reflect.TypeFor[encoding.BinaryMarshaler]()) {
		return true
	}
	switch of.Kind() {
	case reflect.Map:
		return structIn(of.Key()) != nil || hidesFields(of.Key()) || hidesFields(of.Elem())
	case reflect.Pointer, reflect.Slice, reflect.Array:
		return hidesFields(of.Elem())
	}
	return of.Kind() == reflect.Interface
}

// storedFields returns the fields of all stored types, by their names in since.
func storedFields() map[string]reflect.StructField {
	fields := map[string]reflect.StructField{}
	var walk func(reflect.Type)
	walk = func(of reflect.Type) {
		for _, field := range encodedFields(of) {
			name := of.String() + "." + field.Name
			if _, seen := fields[name]; seen {
				return
			}
			fields[name] = field
			if inner := structIn(field.Type); inner != nil {
				walk(inner)
			}
		}
	}
	walk(reflect.TypeFor[stored]())
	return fields
}

// listFields returns this build's testdata/golden/vLEVEL/fields. Each line has a field's name, its
// CBOR key, and the struct type in it, if any.
func listFields() []byte {
	var lines []string
	for name, field := range storedFields() {
		line := name + " " + keyOf(field)
		if inner := structIn(field.Type); inner != nil {
			line += " " + inner.String()
		}
		lines = append(lines, line+"\n")
	}
	slices.Sort(lines)
	return []byte(strings.Join(lines, ""))
}

func encodedFields(of reflect.Type) []reflect.StructField {
	return slices.DeleteFunc(slices.Collect(of.Fields()), func(field reflect.StructField) bool {
		return field.Tag.Get("cbor") == "-" || !field.IsExported() && !field.Anonymous
	})
}

func keyOf(field reflect.StructField) string {
	key, _, _ := strings.Cut(field.Tag.Get("cbor"), ",")
	return cmp.Or(key, field.Name)
}

// structIn returns the struct type behind pointers, slices, arrays and maps, or nil.
func structIn(of reflect.Type) reflect.Type {
	for slices.Contains([]reflect.Kind{reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map}, of.Kind()) {
		of = of.Elem()
	}
	if of.Kind() != reflect.Struct || of == reflect.TypeFor[time.Time]() {
		return nil
	}
	return of
}
