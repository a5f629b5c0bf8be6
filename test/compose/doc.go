// Package compose runs generated Compose projects with Docker Compose, with `gitswarm up` and through
// git, and compares what their containers see. It does not test several nodes, routes or rollout
// strategies. See README.md.
package compose
