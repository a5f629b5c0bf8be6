package control

import (
	"time"

	"github.com/gitswarm/gitswarm/manager/status"
)

// NetworkRequest asks for a network that stacks share.
type NetworkRequest struct {
	Name       string              `json:"name" minLength:"1" maxLength:"127" doc:"name that stacks refer to under networks: with external: true, or NAME@ENVIRONMENT"`
	Subnet     string              `json:"subnet,omitempty" maxLength:"64" doc:"CIDR; defaults to a free subnet from the cluster's address pool"`
	IPRange    string              `json:"ipRange,omitempty" maxLength:"64" doc:"CIDR within the subnet from which container addresses are allocated"`
	Gateway    string              `json:"gateway,omitempty" maxLength:"64"`
	Reserved   []string            `json:"reserved,omitempty" maxItems:"1000" doc:"addresses in the subnet that are never allocated to containers"`
	Internal   bool                `json:"internal,omitempty" doc:"block traffic to and from other networks"`
	Encrypted  bool                `json:"encrypted,omitempty" doc:"encrypt traffic between nodes"`
	Strict     bool                `json:"strict,omitempty" doc:"services accept connections only from those in their allow: list"`
	Attachable bool                `json:"attachable,omitempty" doc:"stored, but has no effect"`
	MTU        int                 `json:"mtu,omitempty"`
	Labels     map[string]string   `json:"labels,omitempty" maxProperties:"100"`
	IPv6       *status.NetworkIPv6 `json:"ipv6,omitempty" doc:"give containers an IPv6 address in addition to IPv4; unset fields are allocated automatically"`
}

// Registry is how the cluster reaches a container registry, as users see it.
type Registry struct {
	Host       string    `json:"host"`
	Username   string    `json:"username,omitempty"`
	Credential bool      `json:"credential" doc:"whether a password or token is stored"`
	PlainHTTP  bool      `json:"plainHttp,omitempty"`
	Authority  bool      `json:"authority,omitempty" doc:"whether custom CA certificates are configured"`
	Mirror     string    `json:"mirror,omitempty" doc:"HOST[:PORT][/PATH] of the mirror that images are pulled from"`
	Changed    time.Time `json:"changed"`
}

// RegistryRequest says how a registry is reached. What is left out stays.
type RegistryRequest struct {
	Host      string  `json:"host" minLength:"1" maxLength:"255" doc:"HOST[:PORT]; docker.io is Docker Hub"`
	Username  string  `json:"username,omitempty" maxLength:"255" doc:"if empty, the password is used as an identity token"`
	Password  *string `json:"password,omitempty" maxLength:"65536" doc:"password or token; never returned"`
	PlainHTTP *bool   `json:"plainHttp,omitempty" doc:"connect without TLS"`
	Authority string  `json:"authority,omitempty" maxLength:"262144" doc:"PEM CA certificates to trust for this registry in addition to the system roots"`
	Mirror    *string `json:"mirror,omitempty" maxLength:"1024" doc:"HOST[:PORT][/PATH] of a mirror to pull images from; empty pulls from the registry directly"`
}

// SecretRequest sets the content of an external secret or config.
type SecretRequest struct {
	Name    string `json:"name" minLength:"1" maxLength:"255" pattern:"^[a-zA-Z0-9][a-zA-Z0-9._-]*(@[a-zA-Z0-9_-]+)?$" doc:"NAME or NAME@ENVIRONMENT"`
	Kind    string `json:"kind,omitempty" enum:"secret,config" doc:"defaults to secret"`
	Content []byte `json:"content,omitempty" doc:"base64-encoded and non-empty; never returned"`
}
