package compose

import (
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/gitsync/compose/files"
	"github.com/gitswarm/gitswarm/swarm"
)

// A secretEnv is an environment variable of a service whose value may be secret.
type secretEnv struct {
	Service string `cbor:"1,keyasint,omitempty"`
	Name    string `cbor:"2,keyasint,omitempty"`

	// These are set for a literal in an encrypted Compose file, which SOPS may have left in plaintext.
	File string `cbor:"3,keyasint,omitempty"`
	Line int    `cbor:"4,keyasint,omitempty"`
	Text string `cbor:"5,keyasint,omitempty"`
}

// noteEnv records an entry of a service's environment key.
func (l *loading) noteEnv(use storedUse, part fragment, secret bool) {
	switch name := part.env; {
	case name == "":
	case secret:
		l.secrecy.Env = append(l.secrecy.Env, secretEnv{Service: use.Service, Name: name})
	case wasEncrypted(l.from, use.at.file):
		l.secrecy.Env = append(l.secrecy.Env, secretEnv{Service: use.Service, Name: name, File: use.at.file, Line: use.at.line, Text: part.text})
	}
}

// noteEnvFile records which variables of a service's env file are secret. Own is the service's
// environment key, whose values the file can copy.
func (c *conversion) noteEnvFile(service, file string, variables, own map[string]string) {
	var copies []string
	for _, entry := range c.secrecy.Env {
		if entry.File != "" {
			copies = append(copies, own[entry.Name])
		}
	}
	at, rule := c.key(service, "env_file")
	for name, value := range variables {
		secret := c.noteUses(storedUse{Service: service, at: at, rule: rule}, map[string]string{name: value})
		if secret || wasEncrypted(c.from, file) || value != "" && c.uncommittedDotEnv(file) != nil || containsAny(value, copies) {
			c.secrecy.Env = append(c.secrecy.Env, secretEnv{Service: service, Name: name})
		}
	}
}

// noteSecrecy takes over what the child found out about secret values.
func (l *Loaded) noteSecrecy(from *files.Confined, project Project, found secrecy) {
	outlines := map[string][][]byte{}
	found.Env = slices.DeleteFunc(found.Env, func(e secretEnv) bool {
		if e.File == "" || e.Name == "" || len(secretUse{File: e.File, Line: e.Line, Literal: e.Name}.secrets(from, outlines)) > 0 {
			return false
		}
		return strings.Contains(string(outlines[e.File][e.Line-1]), e.Text) // in case decryption has moved lines
	})
	for _, use := range found.Uses {
		if _, inline := l.Contents[use.Content]; inline {
			l.Encrypted[use.Content] = true
		}
	}
	l.secrecy, l.stored = found, project.withGenerated(found.Generated).Stored
}

// inherits reports whether a service may get what the Compose files say about another.
func (s secrecy) inherits(service, from string) bool {
	declared := swarm.DeclaredService(service)
	return from == service || from == declared || from != "" && s.Extends[declared]
}

// SecretEnv reports whether an environment variable of a service is stored or encrypted, in whole
// or in part.
func (l Loaded) SecretEnv(service, name string) bool {
	return slices.ContainsFunc(l.secrecy.Env, func(e secretEnv) bool { return e.Name == name && l.secrecy.inherits(service, e.Service) })
}

// HidesStored reports whether any secret key of the stack uses a stored variable.
func (l Loaded) HidesStored() bool { return len(l.secrecy.Uses) > 0 }

// StoredIn reports whether a service's secret keys use stored variables. It also returns those of
// their values that should be redacted from messages.
func (l Loaded) StoredIn(service string) (redact []string, used bool) {
	for _, use := range l.secrecy.Uses {
		if !l.secrecy.inherits(service, use.Service) {
			continue
		}
		used = true
		if value := l.stored[use.Name].Value; len(value) >= minSecret && distinctive(use.Name, value) {
			redact = append(redact, value)
		}
	}
	return sorted(redact), used
}
