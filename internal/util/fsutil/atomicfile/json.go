package atomicfile

import (
	"encoding/json"
	"errors"
	"os"
)

// WriteJSON atomically replaces the file at path with the JSON encoding of value.
func WriteJSON(path string, value any, opts Options) error {
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return Write(path, data, opts)
}

// ReadJSON decodes the file at path into value. A missing file is no error, and leaves value unchanged.
func ReadJSON(path string, value any) (found bool, err error) {
	data, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	if err == nil {
		err = json.Unmarshal(data, value)
	}
	return err == nil, err
}
