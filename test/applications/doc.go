// Package applications deploys WordPress, MediaWiki and Gitea from their usual Compose files: one replica, a
// volume and no health check. It checks that ordinary mistakes are rolled back, and that good releases are not.
// It judges by what visitors get and by the exit code of --wait, on a single node. Run it with
// `make test-applications`.
package applications
