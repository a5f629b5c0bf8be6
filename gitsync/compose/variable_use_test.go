package compose

import "testing"

func TestVariableUseCoversVariablesThatAreNotSetYet(t *testing.T) {
	for keys, want := range map[string]bool{
		`environment: [KEY]`:                        true,
		`environment: {KEY: }`:                      true,
		`command: ["${SET:-${KEY:-none}}"]`:         true,
		`env_file: [{path: .env, required: false}]`: true,
		`env_file: copy.env`:                        true,
		`environment: {KEY: fixed}`:                 false,
		`command: ["$$KEY", KEY, "${KEY_2:-}"]`:     false,
		`x-note: "${KEY:-}"`:                        false,
	} {
		loaded, err := loadStored(t, map[string]StoredVariable{"SET": {Value: "yes"}}, map[string]string{
			"compose.yaml": "services:\n  web:\n    image: web\n    " + keys + "\n", "copy.env": "COPY=${KEY:-}\n",
		})
		if got := loaded.VariableUse().MayInclude("KEY"); err != nil || got != want {
			t.Errorf("%s: got %t and %v, want %t", keys, got, err, want)
		}
	}
}
