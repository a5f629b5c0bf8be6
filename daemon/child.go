package daemon

import (
	"fmt"
	"os"

	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/internal/floatingip"
	"github.com/gitswarm/gitswarm/nodeagent"
	"github.com/gitswarm/gitswarm/nodeagent/network/proxy"
	"github.com/gitswarm/gitswarm/nodeagent/router"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
)

// RunChild runs this process as what a daemon started it for, if it is one of
// its children, and then never returns. It comes before everything else: a
// child reads no flags and no configuration.
func RunChild() {
	runtime.Main() // a container's shim or init
	nodeagent.BuilderMain()
	if len(os.Args) > 1 && os.Args[1] == compose.ChildArgument {
		if err := compose.ServeChild(os.Stdin, os.Stdout); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	if len(os.Args) > 1 && os.Args[1] == routerArgument {
		if err := router.Run(); err != nil {
			fmt.Fprintln(os.Stderr, "gitswarm router:", err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	if len(os.Args) > 1 && os.Args[1] == floatingip.Argument {
		if err := floatingip.Run(); err != nil {
			fmt.Fprintln(os.Stderr, "gitswarm floating-ip:", err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	if len(os.Args) > 1 && os.Args[1] == proxyArgument {
		if err := proxy.Run(); err != nil {
			fmt.Fprintln(os.Stderr, "gitswarm proxy:", err)
			os.Exit(1)
		}
		os.Exit(0)
	}
}

// routerArgument makes this program the process that answers HTTP by host name.
const routerArgument = "router"

// proxyArgument makes this program the process that answers containers while the
// daemon is away.
const proxyArgument = "proxy"
