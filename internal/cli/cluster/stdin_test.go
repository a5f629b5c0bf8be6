package cluster

import (
	"io"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/gitswarm/gitswarm/internal/cli"
)

func TestReadClientSecretFromStdin(t *testing.T) {
	for input, want := range map[string]string{
		"s3\n": "s3", "s3": "s3", "s3\r\n": "s3", "\ufeffs3\r\n": "s3", "\xff\xfes\x003\x00\r\x00\n\x00": "s3",
		"": "", "\n": "", "user\ns3\n": "", strings.Repeat("x", 2<<20): "",
	} {
		var flags pflag.FlagSet
		flags.String("secret", "-", "")
		got, err := readSecret(&cli.App{Stdin: strings.NewReader(input), Stderr: io.Discard}, flags.Lookup("secret"), "the secret")
		if got != want || (err != nil) != (want == "") {
			t.Errorf("readSecret(%.20q) = %.20q, %v; want %q", input, got, err, want)
		}
	}
}
