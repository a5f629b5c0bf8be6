package control

import "time"

// RootCertificate is the root certificate of the cluster's own CA for HTTPS routes.
type RootCertificate struct {
	PEM string `json:"pem"`
}

// Route is the API representation of an HTTP route to a service.
type Route struct {
	Service string `json:"service"`
	Name    string `json:"name" doc:"unique within the stack"`
	Rule    string `json:"rule" doc:"rule that requests must match"`
	HTTP    bool   `json:"http" doc:"served over HTTP"`
	HTTPS   bool   `json:"https" doc:"served over HTTPS"`
	Port    uint16 `json:"port,omitempty" doc:"port that the replicas listen on"`
	Problem string `json:"problem,omitempty" doc:"why the route rejects all requests"`

	Maintenance bool `json:"maintenance,omitempty" doc:"the route is in maintenance mode"`
	ErrorPage   bool `json:"errorPage,omitempty" doc:"the route has a custom error page"`
}

// HostName describes a domain served over HTTPS and its certificate.
type HostName struct {
	Host    string     `json:"host"`
	Issuer  string     `json:"issuer,omitempty" doc:"URL of the issuing CA, or 'cluster' if self-signed, or 'own' if supplied by an operator"`
	Expires *time.Time `json:"expires,omitempty"`
	Problem string     `json:"problem,omitempty" doc:"why the CA has not issued a certificate, and how to fix it"`
	Retry   *time.Time `json:"retry,omitempty" doc:"time of the next automatic retry"`
}
