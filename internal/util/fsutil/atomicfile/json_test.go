package atomicfile

import (
	"path/filepath"
	"testing"
)

func TestReadJSONTellsAMissingFileFromADamagedOne(t *testing.T) {
	path, value := filepath.Join(t.TempDir(), "state.json"), 1
	if found, err := ReadJSON(path, &value); found || err != nil || value != 1 {
		t.Errorf("missing: %d, %t, %v", value, found, err)
	}
	if err := WriteJSON(path, 2, Options{}); err != nil {
		t.Fatal(err)
	}
	if found, err := ReadJSON(path, &value); !found || err != nil || value != 2 {
		t.Errorf("written: %d, %t, %v", value, found, err)
	}
	if err := WriteFile(path, []byte("{")); err != nil {
		t.Fatal(err)
	}
	if found, err := ReadJSON(path, &value); found || err == nil {
		t.Errorf("damaged: %t, %v", found, err)
	}
}
