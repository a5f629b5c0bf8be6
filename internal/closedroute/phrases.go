package closedroute

// phrases pairs each stored phrase with the one that users see. Both have the same %s operands, in the same
// order. The first phrase of a pair must never change; the second may.
var phrases = [][2]string{
	// Routers
	{
		"has no rule, and the one that Traefik takes then is set where it is started; write %s=Host(",
		"has no rule, and Traefik's defaultRule is not supported; add %s=Host(",
	},
	{
		"is described by %s in another way; give one of the two another name",
		"is also defined by service %s, with different options; rename one of the two routers",
	},
	{
		"names %s, which may ask clients for certificates and is not read; leave it out if it does not",
		"refers to the TLS options %s, which gitswarm cannot read and which may require client certificates; remove the label if they do not",
	},
	{"traefik.enable is neither true nor false", "traefik.enable has an invalid value; use true or false"},
	{
		"does not fit what Traefik is started with",
		"does not match the provider constraints of the Traefik service in this file; add the labels that they require",
	},
	{
		"chooses another Traefik than a public one",
		"selects a Traefik instance that is not public; remove the label to make the route public",
	},

	// Entry points
	{
		"opens nothing: the Traefik in this file has TLS options %s for all requests there, which may ask clients for certificates; write %s=default if they do not",
		"uses an entry point whose TLS options %s may require client certificates, which are not supported; if they do not, set %s=default",
	},
	{
		"opens nothing: the Traefik in this file has middlewares for all requests there that no label describes; add labels for %s, and write ",
		"uses an entry point whose middlewares are not defined by labels; define %s with labels, and set ",
	},
	{
		"opens nothing at %s, which the Traefik in this file answers at another port than 80 and 443, or not at all addresses; publish it so if the route is for all",
		"is not served on the entry point %s, which is not published on port 80 or 443 of all addresses; publish it there if the route should be public",
	},
	{
		", which is no name for http:// (web, http) or https:// (websecure, https); write one of these if the route is for all, or start a Traefik of this file with ",
		", which is not a known entry point for HTTP (web, http) or HTTPS (websecure, https); use one of those if the route should be public, or start a Traefik service in this file with ",
	},
	{
		", where nobody asks for https://, but the router has tls; write websecure",
		", which serves only plain HTTP, but the router requires TLS; use websecure",
	},

	// Services
	{
		"names %s, a page of Traefik itself, which is not here; leave the router out",
		"refers to %s, an internal service of Traefik that gitswarm does not have; remove the router",
	},
	{
		"does not say which service it means, %s or %s; write ",
		"is ambiguous, because the services %s and %s are both defined next to it; set ",
	},
	{
		"names %s, which is described outside of labels and not read; add labels to the service that is meant",
		"refers to %s, but gitswarm reads only labels, not other providers; define that service with labels",
	},
	{
		"leads to %s, which two services describe in different ways; give one of them another name",
		"refers to %s, which is defined twice with different options; rename one of them",
	},
	{
		"names %s, which no label of this stack describes; leave it out, or add labels ",
		"refers to %s, which is not defined in this stack; remove the label, or define the service under ",
	},
	{
		"leads away from the service; write the label at the service that is meant, with server.port",
		"is not supported, because a route can only forward to a service; move the labels to that service, and use server.port",
	},
	{
		"is no port; write the one at which the service listens",
		"not a valid port; use the port that the service listens on",
	},
	{"; write http, https or h2c", ", which is not a supported scheme; use http, https or h2c"},
	{
		"the port is not known: the image exposes none; write port: in",
		"the service's port is unknown, because its image exposes none; set port: in",
	},
	{
		"the port is not known: the network is that of %s; write the service's port as expose:",
		"the service's port is unknown, because it shares the network of %s; list the port under expose:",
	},
	{
		"machines bring requests to networks of the cluster alone, not to a machine's own; remove",
		"the reverse proxy cannot forward requests to the host network; remove",
	},
	{
		"the service has no network, so nobody reaches it; remove",
		"the reverse proxy cannot reach a service without a network; remove",
	},

	// Middlewares
	{
		"names %s, which is described outside of labels and not read; describe it by labels ",
		"refers to %s, but gitswarm reads only labels, not other providers; define the middleware under ",
	},
	{
		"names %s, which no label of this stack describes; add labels ",
		"refers to %s, which is not defined in this stack; define the middleware under ",
	},
	{
		"names %s, which two services describe in different ways; give one of them another name",
		"refers to %s, which is defined twice with different options; rename one of them",
	},
	{
		"names %s, whose headers.allowedhosts has not all hosts of the rule; let both have the same",
		"refers to %s, whose headers.allowedhosts does not list every host that the rule matches; add the missing hosts, or narrow the rule",
	},
	{
		"leads to more than %s middlewares, or back to itself",
		"expands to more than %s middlewares, or to a chain that contains itself; shorten the chain",
	},
	{
		"does several things, %s; write a middleware for each, and name them in their order",
		"combines the middleware types %s; define one middleware for each type, and list them in order",
	},
	{"names no client; write ", "allows no clients; set "},
	{"does not say where it leads; write ", "has no redirect target; set "},
	{"does not say what the path becomes; write ", "has no replacement path; set "},
	{"asks at %s; write forwardauth.address", "has the invalid auth server URL %s; set forwardauth.address"},
	{"has a limit below 0", "has a negative rate limit; use positive values for average, burst and period"},
	{"names no user; write ", "has no users; set "},
	{
		"has no hashed password for %s; write what `htpasswd -nB NAME` prints",
		"has no valid password hash for %s; use the output of `htpasswd -nB NAME`",
	},
	{
		"is a file beside Traefik, which is not read; write its lines as basicauth.users",
		"is not supported, because gitswarm cannot read files in Traefik's container; put the file's lines into basicauth.users",
	},
	{"is not looked at: ", "is not supported, because "},
	{
		"the cluster knows clients by what its balancers say of them; leave ipstrategy out",
		"the client's address comes from the connection or from a trusted load balancer; remove ipstrategy",
	},
	{
		"is not supported; leave it out if the service decides without it",
		"is not supported; remove it if the auth server works without it",
	},
	{"is not supported; write basicauth", "is not supported; use basicauth instead"},
	{"is not supported; write ratelimit", "is not supported; use ratelimit instead"},
	{
		"is not supported: clients are asked for no certificate",
		"is not supported, because the reverse proxy does not request client certificates; remove the middleware",
	},
	{
		"is a plugin of Traefik, which runs only there; leave it out if the route may be open without",
		"is a Traefik plugin, which gitswarm cannot run; remove it if the route is safe without it",
	},
	{"is no name of a header", "is not a valid header name; use letters, digits and hyphens"},
	{
		"has a value with a line break or another control character",
		"contains a line break or another control character; remove it from the value",
	},

	// Values
	{"is unknown; leave it out", "is not a known option; remove it"},
	{"is unknown; write ", "is not a known option; the closest is "},
	{"; write true or false", ", which is not a boolean; use true or false"},
	{"; write a number", ", which is not a number; use an integer"},
	{"; write a time such as 30s", ", which is not a duration; use a value such as 30s"},
	{
		"is neither an address nor a range such as",
		"is not a valid address; use an IP address or a CIDR range such as",
	},
	{
		"a regular expression has %s characters, at most %s are read",
		"a regular expression has %s characters, but the limit is %s; shorten it",
	},
	{"is no regular expression: ", "is not a valid regular expression: "},
	{"is no regular expression; write ", "is not a valid regular expression; use "},

	// Rules
	{
		"characters, at most %s are read; make it several routers",
		"characters, but the limit is %s; split it into several routers",
	},
	{
		"is nested deeper than %s; make it several routers",
		"is nested more than %s levels deep; split it into several routers",
	},
	{"is empty; write Host(", "is empty; use a rule such as Host("},
	{"is no rule: ", "has a syntax error: "},
	{"is no rule; write it as ", "is not a valid rule; use a rule such as "},
	{"; write it as Host(`example.org`) && ", "; use a rule such as Host(`example.org`) && "},
	{
		"names stand between ` or \", not between '",
		"arguments must be in backticks or double quotes, not in single quotes",
	},
	{"is not understood", "is unexpected"},
	{"something is missing at its end", "it ends unexpectedly"},
	{", which rules do not know; they have &&, || and !", ", which is not a supported operator; use &&, || or !"},
	{", which rules do not know; they have Host, ", ", which is not a supported matcher; the matchers are Host, "},
	{"with something that stands in no `quotes`", "with an unquoted argument; put it in `backticks`"},
	{"with an empty text; is a variable missing?", "with an empty argument; check for an unset variable"},
	{"() without a value", "() without an argument; add one"},
	{"it takes a header's name and its value", "it needs two arguments: a header name and a value"},
	{"it takes a key and its value", "it needs two arguments: a query parameter and a value"},
	{
		"it takes a key and a regular expression",
		"it needs two arguments: a query parameter and a regular expression",
	},
	{"has no key before =", "has no parameter name; use NAME=VALUE"},
	{"is no path; it begins with /", "is not a valid path; start it with /"},
	{"has a { without }", "has an unclosed {; add the }"},
	{"is no {name:pattern}", "is not a valid placeholder; use {name:pattern}"},

	// Host names
	{"is a URL; write the host name alone", "is a URL; use only its host name"},
	{"has a path, which a host name has not; write it by itself", "includes a path; match the path separately"},
	{"is more than one name; write each by itself", "contains several host names; list each one separately"},
	{
		"has a port; leave it out: browsers ask at 80 and 443",
		"includes a port, but routes are served on ports 80 and 443; remove the port",
	},
	{
		"has letters that browsers send in another form; write that one, which begins with xn--",
		"contains non-ASCII characters; use its Punycode form, which starts with xn--",
	},
	{
		": a * stands for the first part of a name, as in",
		" has a misplaced wildcard; use * only as the first label, as in",
	},
	{"is no host name such as shop.example.org", "is not a valid host name; use a name such as shop.example.org"},
}
