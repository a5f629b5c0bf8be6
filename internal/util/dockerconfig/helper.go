package dockerconfig

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// These values follow the credential helper protocol:
// https://github.com/docker/docker-credential-helpers.
const (
	hubServer     = "https://index.docker.io/v1/" // key under which Docker stores Docker Hub credentials
	notFound      = "credentials not found in native keychain"
	identityToken = "<token>" // username that marks the secret as an identity token

	helperTimeout = 15 * time.Second
)

// runHelper runs `docker-credential-HELPER get`. It returns an empty Credential if the helper has
// none for host.
func runHelper(ctx context.Context, helper, host string) (Credential, error) {
	program := "docker-credential-" + helper
	if strings.Contains(helper, "/") {
		return Credential{}, fmt.Errorf("credential helper %q is a path; use only the name that follows docker-credential-", helper)
	}
	if host == swarm.DockerHub {
		host = hubServer
	}
	ctx, cancel := context.WithTimeout(ctx, helperTimeout)
	defer cancel()
	var stdout, stderr boundedBuffer
	cmd := exec.CommandContext(ctx, program, "get")
	cmd.Stdin, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = strings.NewReader(host), &stdout, &stderr, time.Second
	err := cmd.Run()

	output := strings.TrimSpace(stdout.data.String())
	switch {
	case errors.Is(err, exec.ErrNotFound):
		return Credential{}, fmt.Errorf("%s is not in the daemon's PATH: install it on every node", program)
	case err != nil && output == notFound:
		return Credential{}, nil
	case err != nil:
		if strings.HasPrefix(output, "{") { // may contain a credential, so keep it out of the error
			output = ""
		}
		message := cmp.Or(output, strings.TrimSpace(stderr.data.String()))
		return Credential{}, fmt.Errorf("%s get failed (%w): %.200q", program, cmp.Or(ctx.Err(), err), message)
	}
	var response struct{ Username, Secret string }
	if json.Unmarshal([]byte(output), &response) != nil {
		return Credential{}, fmt.Errorf("%s get did not print a credential in JSON", program)
	}
	if response.Username == identityToken {
		response.Username = ""
	}
	return Credential{response.Username, response.Secret}, nil
}

// boundedBuffer is a buffer that discards writes beyond maxSize.
type boundedBuffer struct{ data bytes.Buffer }

func (b *boundedBuffer) Write(p []byte) (int, error) {
	b.data.Write(p[:min(len(p), maxSize-b.data.Len())])
	return len(p), nil
}
