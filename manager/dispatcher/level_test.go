package dispatcher

import (
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// TestNoFieldOfAnAssignmentComesUnnoticed: an older agent drops a field that it does not know,
// and finds another hash than the manager's.
func TestNoFieldOfAnAssignmentComesUnnoticed(t *testing.T) {
	list := filepath.Join("testdata", "assignment_fields")
	data, err := os.ReadFile(list)
	if err != nil {
		t.Fatal(err)
	}
	listed, now := strings.Fields(string(data)), fieldsOf(reflect.TypeFor[swarm.Assignment](), map[reflect.Type]bool{})
	for _, field := range now {
		if !slices.Contains(listed, field) {
			t.Errorf("%s is new: keep it from agents below the next swarm.Level (see partOf), then add it to %s", field, list)
		}
	}
	for _, field := range listed {
		if !slices.Contains(now, field) {
			t.Errorf("%s is gone: older agents read it", field)
		}
	}
}

// fieldsOf names the fields that a value of a type is sent with.
func fieldsOf(of reflect.Type, seen map[reflect.Type]bool) (all []string) {
	for of.Kind() == reflect.Pointer || of.Kind() == reflect.Slice || of.Kind() == reflect.Map {
		of = of.Elem()
	}
	if of.Kind() != reflect.Struct || of == reflect.TypeFor[time.Time]() || seen[of] {
		return nil
	}
	seen[of] = true
	for field := range of.Fields() {
		if field.IsExported() && field.Tag.Get("cbor") != "-" {
			all = append(append(all, of.Name()+"."+field.Name), fieldsOf(field.Type, seen)...)
		}
	}
	return all
}
