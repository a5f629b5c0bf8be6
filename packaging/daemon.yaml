# Configuration of the gitswarm daemon. All settings are optional. To change one, uncomment it and
# run: systemctl restart gitswarm (containers keep running).

# directory for persistent data
#data_dir: /var/lib/gitswarm

# directory for sockets and runtime state that need not survive a reboot
#run_dir: /run/gitswarm

# socket of an external containerd to use instead of the built-in one
#containerd:

# OCI runtime for new containers: crun, runc or a path (default: crun if it works, otherwise runc)
#runtime:

# path to a Docker config.json with registry credentials, as written by docker login
#registry_config:

# command that fetches an external secret that is not stored in the cluster, for example vault kv get -field=value secret/{name}
#secret_command:

# DNS provider that managers use for ACME DNS-01 challenges, required for wildcard certificates: a command compatible with lego's exec provider, or rfc2136://SERVER?key=FILE
#acme_dns:

# command that asks a cloud provider to route the floating IP to this node; it gets the address as its last argument
#floating_ip_command:

# network interface for the floating IP, if it is not the one whose subnet contains the address
#floating_ip_interface:

# CIDR ranges to allocate network subnets from, if none were given to gitswarm init
#address_pool: []

# log level: debug, info, warn or error
#log_level: info

# host:port on which a manager listens for other nodes (default: 0.0.0.0:2377)
#listen:

# host[:port] that other nodes use to reach this node (default: the address of the default route)
#advertise:

# address for overlay network traffic between nodes (default: the --advertise address)
#data_path:

# host:port of the remote API, which requires a token, for example 0.0.0.0:2380 (default: disabled)
#api_listen:

# addresses or CIDRs of trusted authenticating proxies in front of the remote API (default: none)
#login_proxies: []

# header in which the authenticating proxy passes the user name; the token with that name sets the user's role
#login_header: X-Forwarded-User

# host:port for Prometheus metrics over plain HTTP, for example 10.0.0.1:9323 (default: disabled)
#metrics_listen:

# host:port on which the reverse proxy serves HTTP while any stack has a route; empty to disable
#http_listen: :80

# host:port on which the reverse proxy serves HTTPS while any stack has a route; empty to disable
#https_listen: :443

# load balancing across replicas: ebpf, nft, or auto (ebpf if the kernel supports it, otherwise nft)
#service_balancing: auto

# node label as NAME=VALUE, available to placement constraints as engine.labels.NAME
#labels: {disk: ssd}

# generic resource that services can reserve, as KIND=COUNT or KIND=NAME,NAME, for example gpu=2
#resources: {gpu: "2"}

# exceptions to the built-in policy rules; gitswarm status prints the entry to add
#allow:
#- {stack: monitoring, service: node-exporter, rule: host-namespace}
