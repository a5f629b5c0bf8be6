// Package pulllimit writes and recognizes the advice for a registry's rate limit. Stacks, builds and
// tasks store a failed pull only as text, so the command travels in it. Nothing but the command that
// status suggests may depend on this.
package pulllimit

import "strings"

const (
	introduction = "logging in may raise the rate limit (`"
	login        = "gitswarm registry login "
)

// Advice returns the clause to include in an error.
func Advice(host string) string { return introduction + login + host + " -u USER`)" }

// Command returns the command of the Advice in a message, or "". The message may quote a registry,
// so only a host name is taken from it.
func Command(message string) string {
	_, rest, _ := strings.Cut(message, introduction+login)
	host, _, complete := strings.Cut(rest, " ")
	if !complete || strings.Trim(host, "abcdefghijklmnopqrstuvwxyz0123456789.-:[]") != "" {
		return ""
	}
	return login + host + " -u USER"
}
