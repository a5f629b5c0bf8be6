package backuptarget

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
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
		text, err := f.readCredentials(a)
		if err != nil {
			return "", "", err
		}
		values, err := parseCredentials(text)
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

func (f *BucketFlags) readCredentials(a *cli.App) (string, error) {
	if f.credentialsFile != "" && f.credentialsFile != "-" {
		return cli.ReadSmallFile(f.credentialsFile)
	}
	terminal, ok := a.Stdin.(*os.File)
	if !ok || !cli.IsTerminal(terminal) {
		data, err := cli.ReadSecret(a, "the S3 credentials")
		return string(data), err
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
func parseCredentials(text string) (map[string]string, error) {
	values := make(map[string]string)
	for line := range strings.Lines(strings.TrimPrefix(text, "\ufeff")) {
		name, value, _ := strings.Cut(strings.TrimPrefix(strings.TrimSpace(line), "export "), "=")
		name = strings.ToUpper(strings.TrimSpace(name))
		if name == accessKeyVariable && values[name] != "" {
			return nil, errors.New("the credentials file has several access keys; pass a file with only the one to use")
		}
		values[name] = strings.Trim(strings.TrimSpace(value), `"'`)
	}
	return values, nil
}
