package dbserver

import "github.com/gitswarm/gitswarm/swarm"

// Embedded returns the PostgreSQL server that a container was found to run on the given directories.
func Embedded(spec *swarm.TaskSpec, dirs []string) Server {
	server := Server{Product: findProduct(func(p *product) bool { return p.kind == swarm.Postgres }).name}
	for _, dir := range dirs {
		server.addData(spec, dir)
	}
	return server
}
