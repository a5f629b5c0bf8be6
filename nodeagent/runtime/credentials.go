package runtime

import (
	"context"
	"errors"
	"io/fs"

	"github.com/gitswarm/gitswarm/internal/util/dockerconfig"
	"github.com/gitswarm/gitswarm/swarm"
)

// credentials finds user and password of HOST[/PATH] by the docker-style
// config.json of Config.CredentialsFile, which is read anew each time. Without
// a user the password is an identity token.
func (s *imageStore) credentials(repository string) (user, password string, err error) {
	if s.config.CredentialsFile == "" {
		return "", "", nil
	}
	config, err := dockerconfig.Read(s.config.CredentialsFile)
	if errors.Is(err, fs.ErrNotExist) {
		return "", "", nil
	}
	if err != nil {
		return "", "", err
	}
	found, err := config.Lookup(context.Background(), repository) // containerd passes no context; helpers have a timeout
	if err != nil {
		// The image may be public.
		s.config.Log.Warn("credential helper failed", "repository", repository, "err", err)
	}
	return found.Username, found.Password, nil
}

// renewLogin returns the cluster's login, or a credential helper's replacement for a short-lived one.
func (s *imageStore) renewLogin(host string, access swarm.RegistryAccess) dockerconfig.Credential {
	stored := dockerconfig.Credential{Username: access.Username, Password: access.Password}
	config, err := dockerconfig.Read(s.config.CredentialsFile)
	if err != nil { // a stored login needs no file
		return stored
	}
	return config.Renew(context.Background(), host, stored)
}
