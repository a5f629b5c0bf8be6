// Package manager is the control plane of a cluster. It watches git sources, stores the desired
// state in the Raft log, and rolls out stacks one step at a time. It runs no containers, and it
// reaches nodes only through the dispatcher.
//
// Start with leader.go, which lists the leader's controllers and shows the path of a commit.
// Every change of what should run passes the checks in admit.go.
// Package internal/assemble wires a [Manager] to the subpackages below.
//
// # State
//
//   - store: the cluster state, replicated with Raft
//   - blobs: encrypted, content-addressed storage
//   - internal/state: the cache of rendered stacks, shared locks and views of stacks
//   - peers: calls between managers
//   - backup, restore: backup and restore of a whole cluster
//
// # Membership
//
//   - cluster: bootstrap, settings, tokens and the certificate authority
//   - members: node roles and Raft voters
//   - admission: joining, node authentication and certificate renewal
//   - upgrade: rolling upgrades of the daemons
//
// # From commit to tasks
//
//   - sources: polling of git repositories
//   - commitfiles: a commit's files, as input to the Compose loader
//   - secrets: age keys, and external secrets and configs
//   - registry: resolution of image references to digests
//   - turns: the reconciler's work queue
//   - placement: assignment of resources to tasks, using scheduler and allocator
//   - scheduler: the choice of a node for each task
//   - allocator: the choice of subnets, VNIs, addresses and published ports
//   - runs: cron jobs and one-off tasks
//   - dispatcher: assignments to nodes, and task statuses from them
//
// # Volumes
//
//   - internal/volumeops: the commands that create, move, adopt, fail over and remove volumes
//   - volumes: migration between nodes
//   - volumebackup: scheduled backups, retention and restore
//
// # Ingress
//
//   - certificates: TLS certificates for the host names of routes
//   - claims: conflicts between stacks over host names, ports, networks and volumes
//
// # Pull requests
//
//   - forge: a client for GitHub, GitLab, Gitea and Forgejo
//   - webhook: verification of webhook requests
//   - feedback: commit statuses and pull request comments
//   - reviews: the decision which pull requests get a comment or a preview
//   - previews: conversion of a stack to a preview environment
//   - pullrequests: deployment and expiry of preview environments
//
// # Reporting
//
//   - status: the state of the cluster as users see it
//   - timing: deployment latency by stage
//   - news: the decision which alerts and notifications to send
//   - notify: delivery of notifications by webhook, chat and email
//
// # Front ends
//
//   - api: the control API
//   - dockerapi: the read endpoints of the Docker Engine API
//   - page: the web UI
//   - login: single sign-on with OpenID Connect
//
// Only front ends depend on package api. The other packages take request and result types from
// internal/control, and errors from manager/api/failure.
//
// DESIGN.md in this directory explains how controllers run, and how nodes join, upgrade and leave.
// reconciler/DESIGN.md explains rollouts.
//
// # Failover
//
// Only the Raft leader runs the control loops. On a leader failover, terms.go stops them here and
// starts them on the new leader, which resumes from the log. Failover of a node's tasks starts when
// package dispatcher marks the node down; package reconciler then replaces its tasks.
package manager
