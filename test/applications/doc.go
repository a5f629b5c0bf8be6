// Package applications deploys WordPress, MediaWiki and Gitea from their usual Compose files: one replica, a
// volume and no health check. It checks that ordinary mistakes are rolled back, that good releases are not, and
// that the commands from `gitswarm status` bring the data back after a bad migration or a lost disk. It also
// releases nginx, with only an image and a port or domain, and checks that no request fails. It judges by what
// visitors get and by exit codes. Run it with `make test-applications`.
package applications
