package main

import (
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/daemon"
	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/swarm"
)

const defaultLoginHeader = "X-Forwarded-User"

type daemonFlags struct {
	dataDir, runDir, config, containerd, registry, level string
	runtime                                              string
	listen, advertise, dataPath, apiListen, metrics      string
	balancing, secretCommand, acmeDNS, http, https       string
	floatingIPCommand, floatingIPInterface               string
	loginHeader                                          string
	pools, labels, resources, loginProxies               []string
}

func daemonCommand(a *cli.App) *cobra.Command {
	var flags daemonFlags
	cmd := &cobra.Command{
		Use:   "daemon",
		Short: "Run the gitswarm daemon (usually started by systemd)",
		Long: "Run the gitswarm daemon. Each node runs one daemon, usually as a systemd service. Containers keep\n" +
			"running while the daemon is stopped or upgraded.\n\n" +
			"You can also set the flags in the configuration file.",
		Example: "  systemctl enable --now gitswarm\n" +
			"  gitswarm daemon --data-dir /tmp/try/data --run-dir /tmp/try/run --log-level debug",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			config, err := flags.read(cmd)
			if err != nil {
				return err
			}
			if err := config.Check(); err != nil {
				// Earlier releases started despite these mistakes. A node must not stay down because of
				// them after an upgrade, or after the reboot that follows it.
				if !config.InCluster() {
					return fmt.Errorf("invalid configuration in %s or the flags:\n%w", configNames(flags.config), err)
				}
				for _, line := range strings.Split(err.Error(), "\n") {
					config.Log.Error("ignoring invalid configuration setting", "file", configNames(flags.config), "err", line)
				}
			}
			return daemon.Run(cmd.Context(), config)
		},
	}
	cmd.AddCommand(daemonClearCommand())
	f := cmd.Flags()
	f.StringVar(&flags.dataDir, "data-dir", daemon.DefaultDataDir, "directory for persistent data")
	f.StringVar(&flags.runDir, "run-dir", daemon.DefaultRunDir, "directory for sockets and runtime state that need not survive a reboot")
	f.StringVar(&flags.config, "config", cli.DefaultConfigFile, "path to the daemon configuration file")
	f.StringVar(&flags.containerd, "containerd", "", "socket of an external containerd to use instead of the built-in one")
	f.StringVar(&flags.runtime, "runtime", "", "OCI runtime for new containers: crun, runc or a path (default: crun if it works, otherwise runc)")
	f.StringVar(&flags.registry, "registry-config", "", "path to a Docker config.json with registry credentials, as written by docker login")
	f.StringVar(&flags.acmeDNS, "acme-dns", "", "DNS provider that managers use for ACME DNS-01 challenges, required for wildcard certificates: a command compatible with lego's exec provider, or rfc2136://SERVER?key=FILE")
	f.StringVar(&flags.floatingIPCommand, "floating-ip-command", "", "command that asks a cloud provider to route the floating IP to this node; it gets the address as its last argument")
	f.StringVar(&flags.floatingIPInterface, "floating-ip-interface", "", "network interface for the floating IP, if it is not the one whose subnet contains the address")
	f.StringVar(&flags.secretCommand, "secret-command", "", "command that fetches an external secret that is not stored in the cluster, for example vault kv get -field=value secret/{name}")
	f.StringSliceVar(&flags.pools, "address-pool", nil, "CIDR ranges to allocate network subnets from, if none were given to gitswarm init")
	f.StringVar(&flags.listen, "listen", "", "host:port on which a manager listens for other nodes (default: 0.0.0.0:2377)")
	f.StringVar(&flags.advertise, "advertise", "", "host[:port] that other nodes use to reach this node (default: the address of the default route)")
	f.StringVar(&flags.dataPath, "data-path", "", "address for overlay network traffic between nodes (default: the --advertise address)")
	f.StringVar(&flags.apiListen, "api-listen", "", "host:port of the remote API, which requires a token, for example 0.0.0.0:2380 (default: disabled)")
	f.StringSliceVar(&flags.loginProxies, "login-proxies", nil, "addresses or CIDRs of trusted authenticating proxies in front of the remote API (default: none)")
	f.StringVar(&flags.loginHeader, "login-header", defaultLoginHeader, "header in which the authenticating proxy passes the user name; the token with that name sets the user's role")
	f.StringVar(&flags.metrics, "metrics-listen", "", "host:port for Prometheus metrics over plain HTTP, for example 10.0.0.1:9323 (default: disabled)")
	f.StringVar(&flags.http, "http-listen", daemon.DefaultHTTPListen, "host:port on which the reverse proxy serves HTTP while any stack has a route; empty to disable")
	f.StringVar(&flags.https, "https-listen", daemon.DefaultHTTPSListen, "host:port on which the reverse proxy serves HTTPS while any stack has a route; empty to disable")
	f.StringVar(&flags.balancing, "service-balancing", "auto", "load balancing across replicas: ebpf, nft, or auto (ebpf if the kernel supports it, otherwise nft)")
	f.StringArrayVar(&flags.labels, "label", nil, "node label as NAME=VALUE, available to placement constraints as engine.labels.NAME")
	f.StringArrayVar(&flags.resources, "resource", nil, "generic resource that services can reserve, as KIND=COUNT or KIND=NAME,NAME, for example gpu=2")
	f.StringVar(&flags.level, "log-level", "info", "log level: debug, info, warn or error")
	return cmd
}

func daemonClearCommand() *cobra.Command {
	flags := daemonFlags{level: "error"}
	cmd := &cobra.Command{
		Use:   "clear",
		Short: "Remove this node's containers and networks while the daemon is stopped",
		Long: "Remove this node's containers and networks while the daemon is stopped. The node keeps its volumes and\n" +
			"images and stays in the cluster, so the daemon recreates the containers the next time it starts.\n\n" +
			"The deb and rpm packages run this command when they are uninstalled.",
		Example: "  systemctl stop gitswarm && gitswarm daemon clear",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			config, err := flags.read(cmd)
			if err != nil {
				return err
			}
			return daemon.ClearContainers(cmd.Context(), config)
		},
	}
	f := cmd.Flags()
	f.StringVar(&flags.dataDir, "data-dir", daemon.DefaultDataDir, "the daemon's --data-dir")
	f.StringVar(&flags.runDir, "run-dir", daemon.DefaultRunDir, "the daemon's --run-dir")
	f.StringVar(&flags.config, "config", cli.DefaultConfigFile, "the daemon's configuration file")
	return cmd
}

// read joins flags and configuration file: a flag that is given wins.
func (f daemonFlags) read(cmd *cobra.Command) (daemon.Config, error) {
	file, warnings, err := mergeConfigs(configFiles(f.config), cmd.Flags().Changed("config"))
	if err != nil {
		return daemon.Config{}, err
	}
	pick := func(flag, given, configured string) string {
		if configured == "" || cmd.Flags().Changed(flag) {
			return given
		}
		return configured
	}
	// For these keys "" is a value of its own. For all others it selects the default.
	pickOrEmpty := func(flag, given, configured string) string {
		if file.empty[strings.ReplaceAll(flag, "-", "_")] && !cmd.Flags().Changed(flag) {
			return ""
		}
		return pick(flag, given, configured)
	}
	pools := f.pools
	if !cmd.Flags().Changed("address-pool") && len(file.AddressPool) > 0 {
		pools = file.AddressPool
	}

	config := daemon.Config{
		DataDir: pick("data-dir", f.dataDir, file.DataDir), RunDir: pick("run-dir", f.runDir, file.RunDir),
		Containerd: pick("containerd", f.containerd, file.Containerd), RegistryConfig: pick("registry-config", f.registry, file.RegistryConfig),
		Runtime: pick("runtime", f.runtime, file.Runtime),
		Listen:  pick("listen", f.listen, file.Listen), Advertise: pick("advertise", f.advertise, file.Advertise),
		DataPath: pick("data-path", f.dataPath, file.DataPath), APIListen: pick("api-listen", f.apiListen, file.APIListen),
		MetricsListen: pick("metrics-listen", f.metrics, file.MetricsListen),
		HTTPListen:    pickOrEmpty("http-listen", f.http, file.HTTPListen),
		HTTPSListen:   pickOrEmpty("https-listen", f.https, file.HTTPSListen),
		Balancing:     pick("service-balancing", f.balancing, file.Balancing),
		SecretCommand: pick("secret-command", f.secretCommand, file.SecretCommand),
		ACMEDNS:       pick("acme-dns", f.acmeDNS, file.ACMEDNS),

		FloatingIPCommand:   pick("floating-ip-command", f.floatingIPCommand, file.VIPCommand),
		FloatingIPInterface: pick("floating-ip-interface", f.floatingIPInterface, file.VIPInterface),

		Allow: file.grants(),
	}
	if config.Offer, err = readOffer(file, f.labels, f.resources); err != nil {
		return config, err
	}
	var level slog.Level
	if err := level.UnmarshalText([]byte(pick("log-level", f.level, file.LogLevel))); err != nil {
		return config, fmt.Errorf("invalid log level: %w (use debug, info, warn or error)", err)
	}
	config.Log = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: level}))
	for _, warning := range warnings {
		config.Log.Warn("part of the configuration has no effect", "reason", warning)
	}
	proxies := f.loginProxies
	if !cmd.Flags().Changed("login-proxies") && len(file.LoginProxies) > 0 {
		proxies = file.LoginProxies
	}
	if config.LoginProxy, err = daemon.ReadLoginProxy(pick("login-header", f.loginHeader, file.LoginHeader), proxies); err != nil {
		return config, err
	}
	for _, pool := range pools {
		prefix, err := netip.ParsePrefix(pool)
		if err != nil {
			return config, fmt.Errorf("invalid address pool: %w (use CIDR notation, such as 10.128.0.0/9)", err)
		}
		config.AddressPool = append(config.AddressPool, prefix.Masked())
	}
	return config, nil
}

func (c fileConfig) grants() []swarm.Grant {
	var grants []swarm.Grant
	for _, entry := range c.Allow {
		grants = append(grants, swarm.Grant{
			Stack: swarm.StackName(entry.Stack), Service: entry.Service, Rule: entry.Rule, Value: entry.Value,
		})
	}
	return grants
}
