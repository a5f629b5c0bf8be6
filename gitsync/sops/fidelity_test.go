package sops

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
	"pgregory.net/rapid"
)

func TestAFileWithoutItsMetadataIsRefused(t *testing.T) {
	key := testKey(t, "key.txt")
	for _, name := range []string{"settings.yaml", "settings.json", "app.env", "my.ini", "key.bin", "regex.yaml"} {
		text := string(read(t, "encrypted/"+name))
		var damaged []string
		for end := strings.Index(text, ",type:str]") - 100; end < strings.LastIndex(text, ",tag:"); end += 7 {
			if strings.Contains(text[:max(end, 0)], ",type:str]") || name == "key.bin" && end > 40 {
				damaged = append(damaged, text[:end])
			}
		}
		for _, word := range []string{"mac", "sops"} {
			var kept string
			for line := range strings.Lines(text) {
				if !strings.Contains(strings.SplitN(line, "ENC[", 2)[0], word) {
					kept += line
				}
			}
			damaged = append(damaged, kept)
		}
		for _, text := range append(damaged, "<<<<<<< HEAD\n"+text) {
			if _, err := Decrypt(name, []byte(text), key); err == nil || errors.Is(err, ErrNotEncrypted) {
				t.Fatalf("%s: %v for\n%s", name, err, text)
			}
		}
	}
}

func TestAPlainFileMayEmbedOrQuoteAnEncryptedOne(t *testing.T) {
	text := string(read(t, "encrypted/settings.yaml"))
	for _, plain := range []string{
		"configs:\n  app:\n    content: |\n      " + strings.ReplaceAll(text, "\n", "\n      "),
		"# " + strings.ReplaceAll(text, "\n", "\n# "),
	} {
		if Recognise([]byte(plain)) {
			t.Errorf("taken for encrypted:\n%s", plain)
		}
	}
}

// The files are made by testdata/fidelity/make.sh.
func TestValuesAndWholeFilesArriveUnchanged(t *testing.T) {
	for name, want := range map[string]string{
		"whole.json":         `{"type": "service_account"}` + "\n", // --input-type binary
		"whole-rotated.json": `{"type": "service_account"}` + "\n", // the same after `sops rotate`
		"whole.yaml":         "a: 1 # one\n",                       // --input-type binary, with YAML as the output type
		"data.json":          "{\n\t\"data\": \"text\"\n}\n",
		"nested.enc":         "{\n\t\"data\": {\n\t\t\"a\": \"b\"\n\t}\n}\n",
		"special.yaml":       "a: !!binary /9j/4AAQgIGC\nb: .inf\nc: -.inf\nd: .nan\ne: 1e+30\nf: \"\\u007F\\u0085\"\n",
	} {
		if got, err := Decrypt(name, read(t, "fidelity/"+name), testKey(t, "key.txt")); err != nil || string(got.Data) != want {
			t.Errorf("%s: %q, %v; want %q", name, got.Data, err, want)
		}
	}
}

// realSops returns a function that runs sops on a file with the given content.
func realSops(t *testing.T, key Key) func(t *rapid.T, name string, content []byte, arguments ...string) []byte {
	program, err := exec.LookPath("sops")
	if err != nil {
		t.Skip("sops is not installed")
	}
	dir := t.TempDir()
	return func(t *rapid.T, name string, content []byte, arguments ...string) []byte {
		file := filepath.Join(dir, name)
		if err := os.WriteFile(file, content, 0o600); err != nil {
			t.Fatal(err)
		}
		cmd := exec.Command(program, append(arguments, file)...)
		cmd.Env = []string{"SOPS_AGE_KEY=" + key.Secret(), "SOPS_AGE_RECIPIENTS=" + key.Recipient(), "HOME=" + dir}
		out, err := cmd.Output()
		if err != nil {
			t.Skipf("sops %s: %v", arguments, err)
		}
		return out
	}
}

func TestWholeFilesOfTheRealProgramArriveUnchangedUnderAnyName(t *testing.T) {
	key := testKey(t, "key.txt")
	sops := realSops(t, key)
	rapid.Check(t, func(t *rapid.T) {
		name := "file" + rapid.SampledFrom([]string{".json", ".JSON", ".yaml", ".yml", ".env", ".ini", ".pem", ""}).Draw(t, "extension")
		plain, flags := rapid.SliceOf(rapid.Byte()).Draw(t, "content"), []string{"--input-type", "binary", "--output-type", "binary"}
		rotate := rapid.Bool().Draw(t, "rotate")
		if rotate {
			plain = fmt.Appendf(nil, `{"data": %s}`, quoted(string(plain)))
		}
		encrypted := sops(t, name, plain, append([]string{"encrypt"}, flags...)...)
		if rotate {
			encrypted = sops(t, name, encrypted, append([]string{"rotate"}, flags...)...)
		}
		if got, err := Decrypt(name, encrypted, key); err != nil || !bytes.Equal(got.Data, plain) {
			t.Fatalf("%q, %v; want %q", got.Data, err, plain)
		}
	})
}

func TestYAMLOfTheRealProgramKeepsItsValuesAndTypes(t *testing.T) {
	key := testKey(t, "key.txt")
	sops := realSops(t, key)
	scalar := rapid.OneOf(
		rapid.Map(rapid.String(), strconv.QuoteToASCII),
		rapid.Map(rapid.SliceOfN(rapid.Byte(), 1, 80), func(b []byte) string { return "!!binary " + base64.StdEncoding.EncodeToString(b) }),
		rapid.Map(rapid.Float64(), func(f float64) string { return strconv.FormatFloat(f, 'e', -1, 64) }),
		rapid.Map(rapid.Int64(), func(i int64) string { return strconv.FormatInt(i, 10) }),
		rapid.SampledFrom([]string{
			".inf", "-.Inf", ".NaN", "-0.0", "1e6", "18446744073709551616", "2001-12-14T21:59:43.10-05:00", "yes", "~", "[]", "{}",
			`"{{a}}\x85"`, `"{{ 'a' }}"`, `"\uFEFF\uFFFE\x7F"`, `"ENC[AES256_GCM,"`, "\n  # only a comment\n  []",
		}),
	)
	rapid.Check(t, func(t *rapid.T) {
		var plain string
		for i, value := range rapid.SliceOfN(scalar, 1, 12).Draw(t, "values") {
			layout := rapid.SampledFrom([]string{"k%d: %s\n", "k%d_unencrypted: %s\n", "k%d:\n  # above\n  - %s # beside\n", "k%d: {a: [%s]}\n"})
			plain += fmt.Sprintf(layout.Draw(t, "layout"), i, value)
		}
		encrypted := sops(t, "file.yaml", []byte(plain), "encrypt")
		want := sops(t, "file.yaml", encrypted, "decrypt")
		got, err := Decrypt("file.yaml", encrypted, key)
		var left, right any
		if err := errors.Join(err, yaml.Unmarshal(got.Data, &left), yaml.Unmarshal(want, &right)); err != nil {
			t.Fatalf("%v\n%s", err, encrypted)
		}
		if fmt.Sprintf("%#v", left) != fmt.Sprintf("%#v", right) { // NaN equals nothing
			t.Fatalf("got\n%s\nsops says\n%s", got.Data, want)
		}
	})
}
