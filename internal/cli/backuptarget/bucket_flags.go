package backuptarget

import (
	"fmt"
	"os"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/textfile"
	"github.com/gitswarm/gitswarm/swarm"
)

// BucketFlags are the flags that say how to reach a bucket.
type BucketFlags struct {
	endpoint, region, caFile, credentialsFile string
}

// Register adds the flags to a command.
func (f *BucketFlags) Register(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.endpoint, "endpoint", "", "URL of the S3 server (default: Amazon S3)")
	cmd.Flags().StringVar(&f.region, "region", "", "the bucket's region (default: detected)")
	cmd.Flags().StringVar(&f.caFile, "ca-file", "", "PEM file of CA certificates to trust for the endpoint")
	cmd.Flags().StringVar(&f.credentialsFile, "credentials-file", "",
		"file with AWS_ACCESS_KEY_ID=… and AWS_SECRET_ACCESS_KEY=… lines, or - for standard input")
}

// Access returns the connection settings and credentials, without the bucket's name and prefix. The
// credentials come from --credentials-file, the environment or standard input, in that order.
func (f *BucketFlags) Access(a *cli.App) (swarm.BucketAccess, error) {
	authority, err := cli.ReadSmallFile(f.caFile)
	if err != nil {
		return swarm.BucketAccess{}, err
	}
	access := swarm.BucketAccess{Bucket: swarm.Bucket{Endpoint: f.endpoint, Region: f.region, Authority: []byte(authority)}}
	access.AccessKey, access.SecretKey, err = f.credentials(a)
	return access, err
}

const (
	accessKeyVariable = "AWS_ACCESS_KEY_ID"
	secretKeyVariable = "AWS_SECRET_ACCESS_KEY"
	tokenVariable     = "AWS_SESSION_TOKEN"
)

func (f *BucketFlags) credentials(a *cli.App) (accessKey, secretKey string, err error) {
	lookup := os.Getenv
	if f.credentialsFile != "" || os.Getenv(accessKeyVariable) == "" {
		values, err := f.readCredentials(a)
		if err != nil {
			return "", "", err
		}
		lookup = func(name string) string { return values[name] }
	}
	accessKey, secretKey = lookup(accessKeyVariable), lookup(secretKeyVariable)
	switch {
	case accessKey == "" || secretKey == "":
		err = fmt.Errorf("no S3 credentials: set %s and %s, or pass a file with these variables to --credentials-file", accessKeyVariable, secretKeyVariable)
	case lookup(tokenVariable) != "":
		err = fmt.Errorf("%s is set, but temporary credentials would expire; create an access key for the bucket", tokenVariable)
	}
	return accessKey, secretKey, err
}

func (f *BucketFlags) readCredentials(a *cli.App) (map[string]string, error) {
	name := f.credentialsFile
	var text string
	var err error
	if name == "" || name == "-" {
		name = "standard input"
		text, err = readStdin(a)
	} else {
		text, err = cli.ReadSmallFile(name)
	}
	if err != nil {
		return nil, err
	}
	return parseCredentials(name, text)
}

// readStdin returns the text of a credentials file from standard input. On a terminal, it prompts.
func readStdin(a *cli.App) (string, error) {
	terminal, ok := a.Stdin.(*os.File)
	if !ok || !cli.IsTerminal(terminal) {
		data, err := cli.ReadSecret(a, "the S3 credentials")
		if err != nil {
			return "", err
		}
		if data, err = textfile.Decode(data); err != nil {
			return "", fmt.Errorf("read the S3 credentials from standard input: %w", err)
		}
		return string(data), nil
	}
	accessKey, err := a.PromptHidden(terminal, "access key ID")
	if err != nil {
		return "", err
	}
	secretKey, err := a.PromptHidden(terminal, "secret access key")
	return fmt.Sprintf("%s=%s\n%s=%s\n", accessKeyVariable, accessKey, secretKeyVariable, secretKey), err
}

// parseCredentials parses an environment file, or an AWS credentials file with one profile. It
// returns the values by upper-case name.
func parseCredentials(file, text string) (map[string]string, error) {
	values := make(map[string]string)
	for i, line := range strings.Split(text, "\n") {
		name, value, _ := strings.Cut(strings.TrimPrefix(strings.TrimSpace(line), "export "), "=")
		name = strings.ToUpper(strings.TrimSpace(name))
		if name == accessKeyVariable && values[name] != "" {
			return nil, fmt.Errorf("%s:%d: the file has several access keys; keep only the one to use", file, i+1)
		}
		values[name] = strings.Trim(trailingComment.ReplaceAllString(strings.TrimSpace(value), "$1"), `"'`)
	}
	for _, name := range []string{accessKeyVariable, secretKeyVariable} {
		if values[name] == "" {
			return nil, fmt.Errorf("no S3 credentials: %s does not set %s; pass --credentials-file with the lines %s=… and %s=…", file, name, accessKeyVariable, secretKeyVariable)
		}
	}
	return values, nil
}

// trailingComment matches a quoted value or a word that is followed by a comment.
var trailingComment = regexp.MustCompile(`^("[^"]*"|'[^']*'|[^"'\s]\S*)\s+[#;].*`)
