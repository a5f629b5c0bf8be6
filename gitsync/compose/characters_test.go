package compose

import (
	"encoding/binary"
	"strings"
	"testing"
	"unicode/utf16"
)

// saved is a text as an editor saves it in UTF-16.
func saved(text string) string {
	var data []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
		data = binary.LittleEndian.AppendUint16(data, unit)
	}
	return string(data)
}

func TestFilesAreReadInTheEncodingsThatPeopleSave(t *testing.T) {
	const file = "services:\r\n  web:\r\n    image: web:${TAG}\r\n    env_file: [web.env, {path: raw.env, format: raw}]\r\n    label_file: labels\r\n"
	for name, encode := range map[string]func(string) string{
		"byte-order mark": func(text string) string { return "\ufeff" + text },
		"UTF-16":          saved,
	} {
		tree := memory{}
		for path, text := range map[string]string{
			"shop/compose.yaml": file, "shop/.env": "TAG=7\r\n", "shop/web.env": "A=é\r\nB='2'\r\n", "shop/raw.env": "C='3'\r\n", "shop/labels": "x=y\r\n",
		} {
			tree.add(path, []byte(encode(text)))
		}
		loaded, err := Load(t.Context(), Limits{}, tree, Project{Dir: "shop"})
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		task := loaded.Stack.Services[0].Task
		if task.Image != "web:7" || task.Env["A"] != "é" || task.Env["B"] != "2" || task.Env["C"] != "'3'" || len(task.Env) != 3 || task.Labels["x"] != "y" {
			t.Errorf("%s: got image %q, variables %q, labels %q", name, task.Image, task.Env, task.Labels)
		}
	}
}

func TestContentIsMountedByteForByte(t *testing.T) {
	tree := treeOf("services: {web: {image: web, configs: [c], volumes: ['./d/e:/e:ro']}}\nconfigs: {c: {file: c.txt}}\n")
	want := saved("a\r\n") + "\xfc\x00"
	tree.add("shop/c.txt", []byte(want))
	tree.add("shop/d/e", []byte(want))
	loaded, err := Load(t.Context(), Limits{}, tree, Project{Dir: "shop"})
	if err != nil {
		t.Fatal(err)
	}
	for key, got := range loaded.Contents {
		if string(got) != want {
			t.Errorf("%s: got %q", key, got)
		}
	}
	if len(loaded.Contents) != 2 {
		t.Errorf("got %d contents", len(loaded.Contents))
	}
}

func TestCharactersThatLookLikeOthersAreNamed(t *testing.T) {
	w := newWorker(t)
	const web = "services:\n  web:\n    image: web\n"
	for files, want := range map[string]string{
		"services:\n\tweb:\n\t\timage: web\n":                   "shop/compose.yaml:2: column 1: a tab where YAML needs spaces",
		"services:\n  web:\n    image: web\n  \tenvironment:\n": "shop/compose.yaml:4: column 3: a tab where YAML needs spaces",
		"services:\n  web:\n    image:\u00a0web\n":              "shop/compose.yaml:3: column 11: a no-break space (U+00A0)",
		web + "    ports:\n      -\u00a0\"80:80\"\n":            "shop/compose.yaml:5: column 8: a no-break space (U+00A0)",
		web + "   \u00a0user: a\n":                              "shop/compose.yaml:4: column 4: a no-break space (U+00A0)",
		web + "    user:\u3000a\n":                              "shop/compose.yaml:4: column 10: the character U+3000",
		web + "    us\u200ber: a\n":                             "shop/compose.yaml:4: column 7: an invisible character (U+200B)",
		web + "-- .env --\nA=1\nOWNER=M\xfcller\n":              "shop/.env:2: column 8: the file is not UTF-8: invalid byte 0xFC, which is ü in Latin-1; save it as UTF-8",
		web + "    env_file: x\n-- x --\nA=\xe9\n":              "shop/x:1: services.web.env_file: column 3: the file is not UTF-8",
		web + "    user: \xe9\n":                                "shop/compose.yaml:4: column 11: the file is not UTF-8",
	} {
		_, err := w.load(t.Context(), treeOf(files), Project{Dir: "shop"})
		if err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q\ngot  %v\nwant %s", files, err, want)
		}
	}
}

func TestACommandMayHaveAnyCharacter(t *testing.T) {
	tree := treeOf("services:\n  web:\n    image: web\n    command: |\n      sh -c '\ta\u00a0b:\u00a0c'\n    labels: {\"a\u00a0b\": c}\n")
	loaded, err := Load(t.Context(), Limits{}, tree, Project{Dir: "shop"})
	if err != nil {
		t.Fatal(err)
	}
	if got := loaded.Stack.Services[0].Task.Command[2]; got != "\ta\u00a0b:\u00a0c" {
		t.Errorf("got %q", got)
	}
}

func TestComposeFilesAreRecognisedByWhatTheyHold(t *testing.T) {
	for text, want := range map[string]bool{
		"services:\n  web: {}\n":                           true,
		"\ufeffservices:\n":                                true,
		saved("version: '3'\r\nservices:\r\n"):             true,
		"\"services\":\n  web: {}\n":                       true,
		"# x\n---\n'services' : {web: {}}\n":               true,
		"{\n  \"version\": \"3\",\n  \"services\": {}}\n":  true,
		"{services: {web: {image: x}}}":                    true,
		"include: [a.yaml]\n":                              true,
		"# M\xfcller\nservices:\n":                         true,
		"kind: Deployment\nspec:\n  services:\n    a: b\n": false,
		"my_services: 1\n":                                 false,
		"":                                                 false,
	} {
		if got := Recognise([]byte(text)); got != want {
			t.Errorf("%q: got %t", text, got)
		}
	}
}

func TestPermissionsInDecimalAreToldFromOctalOnes(t *testing.T) {
	for mode, odd := range map[uint64]bool{0o555: false, 0o644: false, 0o400: false, 440: true, 444: true, 400: true, 644: true, 288: false} {
		if usual(mode) == odd {
			t.Errorf("%d, which is %04o: usual is %t", mode, mode, !odd)
		}
	}
}
