package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/gitswarm/gitswarm/gitsync/compose/routes/overlap"
	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/claims"
	"github.com/gitswarm/gitswarm/swarm"
)

// Hosts manages the TLS certificates for the domains of HTTP routes.
type Hosts interface {
	Hosts() []swarm.HostStatus // sorted by name
	// Set installs a custom certificate in place of an automatically issued one. The input is PEM
	// data that holds the certificate, its chain and its private key.
	Set(ctx context.Context, files []byte, by string) (swarm.HostCertificate, error)
	// SetFromSecrets installs a custom certificate that is read from secrets. Each secret is given
	// as NAME or STACK/NAME. The certificate is updated whenever the secrets change.
	SetFromSecrets(ctx context.Context, secrets []string, by string) (swarm.HostCertificate, error)
	// Remove deletes the custom certificate for host and returns it.
	Remove(ctx context.Context, host, by string) (swarm.HostCertificate, error)
	// Replace switches from a custom certificate to automatically issued ones. The custom
	// certificate is removed only after a CA has issued certificates for its hosts.
	Replace(ctx context.Context, host, by string) (swarm.HostCertificate, error)
	// Retry immediately retries the failed certificate orders of the given hosts. An empty list
	// means all hosts. It returns the host names that were retried.
	Retry(ctx context.Context, hosts []string) ([]string, error)
	// Root returns, in PEM format, the root certificate of the cluster's own CA for HTTPS routes.
	// It is empty until that CA has issued its first certificate.
	Root() []byte
}

type certificateBody struct {
	PEM     string   `json:"pem,omitempty" maxLength:"1048576" doc:"certificate, chain and private key"`
	Secrets []string `json:"secrets,omitempty" maxItems:"10" doc:"secrets to read the PEM data from instead: NAME for an external secret, or STACK/NAME. The certificate is updated when they change"`
}

type hostParam struct {
	Host string `path:"host" maxLength:"255"`
}

type retryBody struct {
	Hosts []string `json:"hosts,omitempty" maxItems:"1000" doc:"defaults to all hosts whose order failed"`
}

func (s *Server) certificateRoutes(to router) {
	add(to, reading("list-routes", "/v1/routes", "List HTTP routes and their services"), s.listRoutes)
	add(to, reading("list-certificates", "/v1/certificates", "List TLS certificates"), s.listCertificates)
	add(to, reading("get-root", "/v1/certificates/root", "Get the root of the cluster's self-signed TLS certificates"), s.getRoot)
	add(to, acting("set-certificate", "/v1/certificates", "Install a custom TLS certificate"), s.setCertificate)
	add(to, acting("retry-certificates", "/v1/certificates/retry", "Retry failed certificate orders now"), s.retryCertificates)
	add(to, huma.Operation{
		OperationID: "remove-certificate", Method: http.MethodDelete, Path: "/v1/certificates/{host}",
		Summary: "Remove a custom certificate and return to automatic certificates", DefaultStatus: http.StatusOK,
	}, s.removeCertificate)
	add(to, acting("replace-certificate", "/v1/certificates/{host}/replace", "Remove a custom certificate once the CA has issued a replacement"), s.replaceCertificate)
}

// hostValidator returns a function that checks whether a service is allowed to use the domains in
// its routes.
func hostValidator(view View) func(swarm.ServiceID, []swarm.Route) error {
	cluster, _ := view.Cluster()
	endpoints, grants, stacks := view.Endpoints(), view.Grants(), sync.OnceValue(view.Stacks)
	return func(id swarm.ServiceID, wanted []swarm.Route) error {
		var current []swarm.Route
		if i, found := slices.BinarySearchFunc(endpoints, id, func(e swarm.Endpoint, id swarm.ServiceID) int { return cmp.Compare(e.Service, id) }); found {
			current = endpoints[i].Routes
		}
		granted := grants
		if record, _ := view.Stack(id.Stack()); record.Preview != nil {
			granted = slices.Concat(grants, previewenv.SharedDomains(id.Stack(), stacks()))
		}
		_, err := claims.Hosts(id, cluster.Settings.Routes(wanted), current, endpoints, granted, overlap.Hides)
		return err
	}
}

func (s *Server) listRoutes(context.Context, *none) (*body[[]Route], error) {
	snap, all := Snapshot{Endpoints: s.View().Endpoints(), Nodes: s.View().Nodes()}, []Route{}
	for _, endpoint := range snap.Endpoints {
		for _, r := range endpoint.Routes {
			route := Route{Service: string(endpoint.Service), Name: r.Name, Rule: r.Rule.String(), HTTP: r.Plain, HTTPS: r.TLS, Port: r.Port}
			route.Maintenance, route.ErrorPage, route.Problem = r.Maintenance.Enabled, r.ErrorPage.Page != "", snap.RouteProblem(endpoint.Service, r)
			if r.Plain || r.TLS || r.Closed != "" { // the remaining routes only declare a service port to the nodes
				all = append(all, route)
			}
		}
	}
	slices.SortStableFunc(all, func(a, b Route) int { return strings.Compare(a.Service, b.Service) })
	return answer(all)
}

func (s *Server) listCertificates(context.Context, *none) (*body[[]HostName], error) {
	all := []HostName{}
	if s.Hosts == nil {
		return answer(all)
	}
	for _, host := range s.Hosts.Hosts() {
		all = append(all, HostName{Host: host.Host, Issuer: host.Issuer, Expires: optionalTime(host.Expires), Problem: host.Problem, Retry: optionalTime(host.Retry)})
	}
	return answer(all)
}

func (s *Server) getRoot(context.Context, *none) (*body[RootCertificate], error) {
	if s.Hosts == nil {
		return nil, errCertificatesUnsupported
	}
	root := s.Hosts.Root()
	if len(root) == 0 {
		return nil, NotFound("the cluster has not issued any certificates yet", "it issues one when a stack has an HTTPS route; see `gitswarm route ls`")
	}
	return answer(RootCertificate{PEM: string(root)})
}

func (s *Server) setCertificate(ctx context.Context, in *struct{ Body certificateBody }) (*body[Done], error) {
	if s.Hosts == nil {
		return nil, errCertificatesUnsupported
	}
	var set swarm.HostCertificate
	var err error
	if len(in.Body.Secrets) > 0 {
		set, err = s.Hosts.SetFromSecrets(ctx, in.Body.Secrets, access.By(ctx))
	} else {
		set, err = s.Hosts.Set(ctx, []byte(in.Body.PEM), access.By(ctx))
	}
	if err != nil {
		return nil, err
	}
	return answer(Done{Text: "installed the certificate for " + strings.Join(set.Names, ", ") + ", valid until " + set.Expires.Format(time.DateOnly)})
}

func (s *Server) retryCertificates(ctx context.Context, in *struct{ Body retryBody }) (*body[Done], error) {
	if s.Hosts == nil {
		return nil, errCertificatesUnsupported
	}
	names, err := s.Hosts.Retry(ctx, in.Body.Hosts)
	if err != nil {
		return nil, err
	}
	return answer(Done{Text: "retrying certificate orders for " + strings.Join(names, ", ")})
}

func (s *Server) removeCertificate(ctx context.Context, in *hostParam) (*body[Done], error) {
	if s.Hosts == nil {
		return nil, errCertificatesUnsupported
	}
	removed, err := s.Hosts.Remove(ctx, in.Host, access.By(ctx))
	if err != nil {
		return nil, err
	}
	return answer(Done{Text: removalMessage(removed, s.Hosts.Hosts())})
}

func (s *Server) replaceCertificate(ctx context.Context, in *hostParam) (*body[Done], error) {
	if s.Hosts == nil {
		return nil, errCertificatesUnsupported
	}
	removed, err := s.Hosts.Replace(ctx, in.Host, access.By(ctx))
	if err != nil {
		return nil, err
	}
	return answer(Done{Text: removalMessage(removed, s.Hosts.Hosts())})
}

// removalMessage returns the message shown after a certificate is removed. The message includes a
// warning if any host now falls back to a self-signed certificate.
func removalMessage(removed swarm.HostCertificate, all []swarm.HostStatus) string {
	var selfSigned []string
	for _, h := range all {
		_, domain, _ := strings.Cut(h.Host, ".")
		covered := slices.ContainsFunc(removed.Names, func(name string) bool { return name == "*."+domain || certificateOf(all, name).Host == h.Host })
		if covered && h.Issuer == swarm.IssuerCluster {
			selfSigned = append(selfSigned, h.Host)
		}
	}
	text := "removed the certificate for " + strings.Join(removed.Names, ", ")
	if len(selfSigned) == 0 {
		return text
	}
	return text + "\nbrowsers will show a warning for " + strings.Join(selfSigned, ", ") +
		": a self-signed certificate is served until the CA issues one; run `gitswarm cert ls` to see progress"
}

var errCertificatesUnsupported = Conflict("this manager does not manage TLS certificates", "try another manager")

// parseCIDRs converts a list of IP addresses and CIDRs to a sorted list of CIDRs. It
// returns nil for a nil list.
func parseCIDRs(what string, texts *[]string) (*[]string, error) {
	if texts == nil {
		return nil, nil
	}
	all := []string{}
	for _, text := range *texts {
		balancer, err := netip.ParsePrefix(text)
		if address, addrErr := netip.ParseAddr(text); addrErr == nil {
			balancer, err = netip.PrefixFrom(address, address.BitLen()), nil
		}
		if err != nil {
			return nil, Invalid(fmt.Sprintf("invalid %s address %q", what, text), "use an IP address or CIDR, such as 10.0.0.5 or 10.0.0.0/24")
		}
		all = append(all, balancer.Masked().String())
	}
	slices.Sort(all)
	all = slices.Compact(all)
	return &all, nil
}
